// The building blocks of a page.

import { html, useEffect, useRef, useState } from "../lib/view.js";
import { Icon } from "./icon.js";

/** The children are its actions.
 * @param {{title: string, above?: [string, string][], status?: View, children?: View}} props */
export function Heading({ title, above = [], status, children }) {
  useEffect(() => void (document.title = `${title} · Quorate`), [title]);
  return html`
    <header class="heading">
      ${
        above.length > 0 &&
        html`
          <nav aria-label="Breadcrumb">
            ${above.map(([name, href]) => html`<a href=${href}>${name}</a>`)}
          </nav>
        `
      }
      <h1>${title}</h1>
      ${status}
      <div class="actions">${children}</div>
    </header>
  `;
}

/** @param {{title: string, actions?: View, children: View}} props */
export const Section = ({ title, actions, children }) => html`
  <section>
    <header>
      <h2>${title}</h2>
      <div class="actions">${actions}</div>
    </header>
    ${children}
  </section>
`;

/** @param {{label: string, value: View, note?: View, href?: string}} props */
export const Tile = ({ label, value, note, href }) => html`
  <${href ? "a" : "div"} class="card tile" href=${href}>
    <span class="muted">${label}</span>
    <strong>${value}</strong>
    <span class="muted">${note}</span>
  <//>
`;

/** Names with their values. Those without a value are left out.
 * @param {{of: [string, View][]}} props */
export const Facts = ({ of }) => html`
  <dl class="card facts">
    ${of
      .filter(([, value]) => value)
      .map(
        ([name, value]) => html`
          <div>
            <dt>${name}</dt>
            <dd>${value}</dd>
          </div>
        `,
      )}
  </dl>
`;

/** @param {string[] | null | undefined} names */
export function tags(names, shownMax = Infinity) {
  if (!names?.length) return undefined;
  return html`
    <span class="tags">
      ${names.slice(0, shownMax).map((name) => html`<span class="tag" title=${name}>${name}</span>`)}
      ${names.length > shownMax && html`<span class="muted">+${names.length - shownMax}</span>`}
    </span>
  `;
}

/** @param {Record<string, string> | null} meta */
export const metaTags = (meta, shownMax = Infinity) =>
  tags(
    Object.entries(meta ?? {})
      .filter(([, value]) => value)
      .map((pair) => pair.join("=")),
    shownMax,
  );

/** @param {string} text */
export const code = (text) => html`<code>${text}</code>`;

/** @param {{level: Level, children: View}} props */
export const Notice = ({ level, children }) => html`
  <div class="notice ${level}">
    <${Icon} name=${level} />
    <div>${children}</div>
  </div>
`;

/** Preformatted text. It can take the focus, so that it scrolls by keyboard.
 * @param {{text: string}} props */
export const Output = ({ text }) => html`<pre class="output" tabindex="0">${text}</pre>`;

/** A field with much more would freeze the page. */
const SHOWN_CHARACTERS_MAX = 10_000;

/** @param {{text: string, label?: string, disabled?: boolean}} props */
export function Copyable({ text, label = "Copy command", disabled }) {
  const field = useRef(/** @type {HTMLTextAreaElement | null} */ (null));
  const [copied, setCopied] = useState("");
  const shown = text.length > SHOWN_CHARACTERS_MAX ? "# Too long to show, but you can copy it." : text;
  const copyWhole = (/** @type {ClipboardEvent} */ event) => {
    if (shown === text) return;
    event.clipboardData?.setData("text/plain", text);
    event.preventDefault();
  };
  const copy = () => {
    field.current?.select();
    // The newer clipboard API does not exist over plain HTTP.
    if (document.execCommand("copy")) setCopied(text);
  };
  return html`
    <div class="copyable">
      <textarea ref=${field} readonly aria-label="Text to copy" value=${shown} disabled=${disabled} onCopy=${copyWhole} />
      <button type="button" aria-label=${label} title=${label} disabled=${disabled} onClick=${copy}>
        <${Icon} name=${copied === text ? "passing" : "copy"} />
      </button>
    </div>
  `;
}
