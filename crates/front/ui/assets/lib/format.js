// Numbers, times and names as people read them.

const NUMBERS = new Intl.NumberFormat("en");

/** Sorts "web-2" before "web-10". */
export const byName = new Intl.Collator("en", { numeric: true }).compare;

/** @param {number} value */
export const number = (value) => NUMBERS.format(value);

/** @param {number} value
 * @param {string} one */
export const count = (value, one, many = `${one}s`) => `${number(value)} ${value === 1 ? one : many}`;

/** @param {number[]} values */
export const sum = (values) => values.reduce((total, value) => total + value, 0);

/** @param {number} ms */
export function duration(ms) {
  if (ms <= 0) return "0 s";
  if (ms < 1000) return `${ms < 10 ? ms.toFixed(1) : Math.round(ms)} ms`;
  const seconds = ms / 1000;
  if (seconds < 120) return `${Math.round(seconds)} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86_400)} days`;
}

/** @param {string | number} when */
export const time = (when) => new Date(when).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "medium" });

/** @param {string} host
 * @param {number} port */
export const address = (host, port) => (port ? `${host.includes(":") ? `[${host}]` : host}:${port}` : host);

/** @param {string} text
 * @param {number} length */
export const shorten = (text, length) => (text.length > length ? `${text.slice(0, length - 1)}…` : text);

/** The output of a script, without a terminal's colours.
 * @param {string} output */
export const plain = (output) => output.replace(/(?!\s)\p{Cc}\[[\d;]*[mK]/gu, "");
