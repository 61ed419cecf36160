// The difference between two texts, line by line.

import { count } from "../lib/format.js";
import { html, useMemo } from "../lib/view.js";

/** The size of the comparison's table. Beyond it, all between the first and last change shows as replaced. */
const CELLS_MAX = 4_000_000;
const CONTEXT_LINES = 3;

/** @typedef {[sign: string, text: string]} Line */

/** @param {string} sign
 * @param {string[]} lines
 * @returns {Line[]} */
const marked = (sign, lines) => lines.map((line) => [sign, line]);

/** Aligns lines by their longest common subsequence.
 * @param {string[]} a
 * @param {string[]} b */
function align(a, b) {
  if (a.length * b.length > CELLS_MAX || !b.length) return [...marked("-", a), ...marked("+", b)];
  const common = Array.from({ length: a.length + 1 }, () => new Uint16Array(b.length + 1));
  for (let i = a.length - 1; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      common[i][j] = a[i] === b[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
    }
  }
  /** @type {Line[]} */
  const lines = [];
  let [i, j] = [0, 0];
  while (i < a.length && j < b.length) {
    const sign = a[i] === b[j] ? " " : common[i + 1][j] >= common[i][j + 1] ? "-" : "+";
    lines.push([sign, sign === "+" ? b[j] : a[i]]);
    if (sign !== "+") i++;
    if (sign !== "-") j++;
  }
  return [...lines, ...marked("-", a.slice(i)), ...marked("+", b.slice(j))];
}

/** Runs of lines with the same sign. Those far from any change have the sign "…".
 * @param {string} before
 * @param {string} after */
function compare(before, after) {
  const [a, b] = [before, after].map((text) => (text ? text.split("\n") : []));
  const shorter = Math.min(a.length, b.length);
  let [head, tail] = [0, 0];
  while (head < shorter && a[head] === b[head]) head++;
  while (head + tail < shorter && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  const middle = align(a.slice(head, a.length - tail), b.slice(head, b.length - tail));
  const lines = [...marked(" ", a.slice(0, head)), ...middle, ...marked(" ", a.slice(a.length - tail))];
  /** @type {{sign: string, lines: string[]}[]} */
  const runs = [];
  lines.forEach(([own, text], at) => {
    const around = lines.slice(Math.max(0, at - CONTEXT_LINES), at + CONTEXT_LINES + 1);
    const sign = around.some(([other]) => other !== " ") ? own : "…";
    if (runs.at(-1)?.sign !== sign) runs.push({ sign, lines: [] });
    runs.at(-1)?.lines.push(`${sign} ${text}`);
  });
  return runs;
}

/** @param {{before: string, after: string}} props */
export function Diff({ before, after }) {
  const runs = useMemo(() => compare(before, after), [before, after]);
  if (before === after) return html`<p class="muted">The text is unchanged.</p>`;
  return html`
    <pre class="output diff" tabindex="0">
    ${runs.map(({ sign, lines }) =>
      sign === "…"
        ? html`<span class="muted">… ${count(lines.length, "unchanged line")}</span>`
        : html`<${sign === "+" ? "ins" : sign === "-" ? "del" : "span"}>${lines.join("\n")}<//>`,
    )}
  </pre>
  `;
}
