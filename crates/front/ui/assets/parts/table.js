// Lists. Only one page of rows is drawn, however many there are. Search, filter and page are in the address.

import { number } from "../lib/format.js";
import { WORST_FIRST } from "../lib/health.js";
import { parameter, setParameters } from "../lib/router.js";
import { html } from "../lib/view.js";
import { Icon, Status } from "./icon.js";
import { Message } from "./states.js";

const PAGE_ROWS = 50;

/** One page of rows, and buttons for the others.
 * @template T
 * @param {T[]} rows
 * @param {(rows: T[]) => View} view
 * @param {string} name The parameter with the page's number. */
export function paged(rows, view, name = "page") {
  const pages = Math.ceil(rows.length / PAGE_ROWS);
  const page = Math.max(1, Math.min(parseInt(parameter(name)) || 1, pages));
  const [start, end] = [(page - 1) * PAGE_ROWS, Math.min(page * PAGE_ROWS, rows.length)];
  const turnTo = (/** @type {number} */ to) => (/** @type {Event} */ event) => {
    /** @type {Element} */ (event.target).parentElement?.previousElementSibling?.scrollIntoView();
    setParameters({ [name]: to });
  };
  return html`
    ${view(rows.slice(start, end))}
    ${
      pages > 1 &&
      html`
        <div class="pager">
          <span class="muted">${number(start + 1)}–${number(end)} of ${number(rows.length)}</span>
          <button disabled=${page === 1} onClick=${turnTo(page - 1)}>Previous</button>
          <button disabled=${page === pages} onClick=${turnTo(page + 1)}>Next</button>
        </div>
      `
    }
  `;
}

/** A table, or on a phone a list of cards.
 * @template T
 * @param {T[]} rows
 * @param {(row: T) => string} id Keeps the focus on its row when the order changes.
 * @param {Record<string, (row: T) => View>} columns
 * @param {string} [pageParameter] */
export function table(rows, id, columns, pageParameter) {
  if (!rows.length)
    return html`<${Message} icon="search" title="Nothing matches">Try a different search or filter.<//>`;
  const names = Object.keys(columns);
  const cells = (/** @type {T} */ row) =>
    names.map((name) => html`<td data-label=${name}>${columns[name](row) || null}</td>`);
  const view = (/** @type {T[]} */ shown) => html`
    <table class="card">
      <thead>
        <tr>
          ${names.map((name) => html`<th data-label=${name}>${name}</th>`)}
        </tr>
      </thead>
      <tbody>
        ${shown.map((row) => html`<tr key=${id(row)}>${cells(row)}</tr>`)}
      </tbody>
    </table>
  `;
  return paged(rows, view, pageParameter);
}

/** @param {{label: string}} props */
export const Search = ({ label }) => html`
  <label class="search">
    <${Icon} name="search" />
    <input
      type="search"
      aria-label=${label}
      placeholder=${label}
      value=${parameter("filter")}
      onInput=${(event) => setParameters({ filter: event.target.value })}
    />
    <kbd aria-hidden="true">/</kbd>
  </label>
`;

/** Buttons that choose the value of a parameter.
 * @param {{name: string, choices: [value: string, label: View][]}} props */
export const Choice = ({ name, choices }) => html`
  <div class="choice" role="group" aria-label=${name}>
    ${choices.map(
      ([value, label]) => html`
        <button
          key=${value}
          aria-pressed=${parameter(name) === value}
          onClick=${() => setParameters({ [name]: value })}
        >
          ${label}
        </button>
      `,
    )}
  </div>
`;

/** A search field, and a button with a count for each status.
 * @param {{label: string, rows: {level: Level}[]}} props */
export function Filters({ label, rows }) {
  const byLevel = Map.groupBy(rows, (row) => row.level);
  const levels = WORST_FIRST.filter((level) => byLevel.has(level) || parameter("status") === level);
  const choices = levels.map((level) => [
    level,
    html`<${Status} level=${level}>${number(byLevel.get(level)?.length ?? 0)} ${level}<//>`,
  ]);
  return html`
    <div class="toolbar">
      <${Search} label=${label} />
      <${Choice} name="status" choices=${[["", `All ${number(rows.length)}`], ...choices]} />
    </div>
  `;
}

/** The rows that `Search` and `Filters` select.
 * @template {object} T
 * @param {T[]} rows
 * @param {(row: T) => unknown[]} texts */
export function matching(rows, texts) {
  const [search, status] = [parameter("filter").toLowerCase(), parameter("status")];
  const hasStatus = (/** @type {T} */ row) =>
    !status || !("level" in row) || status.split(",").includes(String(row.level));
  return rows.filter((row) => hasStatus(row) && (!search || texts(row).join("\n").toLowerCase().includes(search)));
}
