// Reads and writes of config entries. Every write is a check-and-set.

import { call, checked, send } from "../../lib/api.js";
import { script } from "../../lib/commands.js";
import { link } from "../../lib/router.js";
import { nameOf } from "./kinds.js";

export const CONFLICT = "Somebody else changed this first, so it was left as it is.";

/** @param {string} kind
 * @param {string} name */
export const linkToEntry = (kind, name) => link("connect/config", { kind, name });

/** What the servers say about the parts of an entry that have no effect here.
 * @param {Headers} [headers] */
export const warningOf = (headers) => headers?.get("X-Quorate-Warning");

/** An entry without the fields that the servers set.
 * @param {ConfigEntry} entry */
export const contentOf = (entry) => ({ ...entry, CreateIndex: undefined, ModifyIndex: undefined, Hash: undefined });

/** Keeps the digits of an integer beyond 53 bits, which an edit would otherwise round.
 * @type {(key: string, value: unknown, context?: {source: string}) => unknown} */
function keepDigits(key, value, context) {
  if (!Number.isInteger(value) || Number.isSafeInteger(value)) return value;
  if (!context) throw new Error(`The number in "${key}" is too large for this browser. Use "quorate config read".`);
  return JSON.rawJSON(context.source);
}

/** @param {string} text
 * @returns {ConfigEntry} */
export const parseEntry = (text) => JSON.parse(text, keepDigits);

/** @param {string} kind
 * @param {string} name
 * @returns {Promise<ConfigEntry | null>} */
export async function readEntry(kind, name) {
  const response = await send(call("GET", `config/${kind}/${name}`));
  return response.status === 404 ? null : parseEntry(await (await checked(response)).text());
}

/** A failed check-and-set has the status 200.
 * @param {Call} request
 * @returns {Plan} */
const checkAndSet = (request) => ({
  calls: [request],
  command: `${script([request])} | grep -x true`,
  async run() {
    if ((await (await checked(await send(request))).json()) !== true) throw new Error(CONFLICT);
  },
});

/** @param {string | object} content
 * @param {ConfigEntry | null} replaced */
export const planWrite = (content, replaced) =>
  checkAndSet(call("PUT", "config", { cas: replaced?.ModifyIndex ?? 0 }, content));

/** @param {ConfigEntry} entry */
export const planDelete = (entry) =>
  checkAndSet(call("DELETE", `config/${entry.Kind}/${nameOf(entry)}`, { cas: entry.ModifyIndex }));
