// One input of a form, with its label.

import { html } from "../lib/view.js";

/** @typedef {{field: Field, value: any, set: (value: any) => void}} Props */

/** @param {Props} props */
function Several({ field: { label, options = [] }, value, set }) {
  const chosen = /** @type {string[]} */ (value);
  const toggle = (/** @type {string} */ id) =>
    set(chosen.includes(id) ? chosen.filter((it) => it !== id) : [...chosen, id]);
  return html`
    <fieldset>
      <legend>${label}</legend>
      ${options.map(
        ([id, name]) => html`
          <label>
            <input type="checkbox" checked=${chosen.includes(id)} onChange=${() => toggle(id)} />
            ${name}
          </label>
        `,
      )}
      ${!options.length && html`<span class="muted">There are none.</span>`}
    </fieldset>
  `;
}

/** @param {Props} props */
function input({ field: { type, label, options = [], example }, value, set }) {
  const onInput = (/** @type {Event} */ event) => set(/** @type {HTMLInputElement} */ (event.target).value);
  const common = { value, onInput, "aria-label": label };
  const typed = { ...common, placeholder: example, spellcheck: false, autocomplete: "off", autocapitalize: "off" };
  switch (type) {
    case "lines":
      return html`<textarea rows="10" ...${typed} />`;
    case "one":
      return html`
        <select ...${common}>
          ${options.map(([id, name]) => html`<option value=${id}>${name}</option>`)}
        </select>
      `;
    case "file":
      return html`<input type="file" onChange=${(event) => set(event.target.files[0])} />`;
    default:
      return html`<input type=${type ?? "text"} ...${typed} />`;
  }
}

/** @param {Props} props */
export const Input = (props) =>
  props.field.type === "several"
    ? html`<${Several} ...${props} />`
    : html`
        <label class="field">
          <span>${props.field.label}</span>
          ${input(props)}
        </label>
      `;
