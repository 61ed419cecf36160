// Reads and writes of keys. Every write is a check-and-set.
//
// A name such as "a/../b" would change in a path, so it travels in a transaction. A large value does not fit into a
// transaction, so it travels alone.

import { ApiError, call, keysToJson, perform } from "../../lib/api.js";
import { fromBase64, fromText } from "../../lib/bytes.js";
import { useLive } from "../../lib/live.js";
import { fitsInPath } from "../../lib/router.js";

/** The default limits of a transaction, with room for the brackets. */
const OPERATIONS_MAX = 128;
const BYTES_MAX = 500_000;

/** @typedef {{Verb: string, Key: string, Index?: number} & Partial<Entry>} Operation */

/** @param {Operation[]} operations */
const encode = (operations) => keysToJson(operations.map((KV) => ({ KV })));

/** @param {Operation[]} operations */
export const transaction = (operations) => call("PUT", "txn", {}, encode(operations));

/** @param {string} Key
 * @param {{Value: string | null, Flags: string}} content
 * @param {number} Index The key's last change, or 0 if it must not exist.
 * @returns {Operation} */
export const write = (Key, { Value, Flags }, Index) => ({ Verb: "cas", Key, Value, Flags, Index });

/** @param {Entry} entry
 * @returns {Operation} */
export const remove = ({ Key, ModifyIndex }) => ({ Verb: "delete-cas", Key, Index: ModifyIndex });

/** Fails if the key has changed or is gone; `remove` accepts the latter.
 * @param {Entry} entry
 * @returns {Operation} */
export const unchanged = ({ Key, ModifyIndex }) => ({ Verb: "check-index", Key, Index: ModifyIndex });

/** @param {Operation} operation */
export function alone(operation) {
  const { Verb, Key, Index: cas, Value = null, Flags: flags } = operation;
  if (!fitsInPath(Key) || Verb === "check-index") return transaction([operation]);
  return Verb === "cas"
    ? call("PUT", `kv/${Key}`, { cas, flags }, fromBase64(Value))
    : call("DELETE", `kv/${Key}`, { cas });
}

/** Moves or deletes a whole folder in one step. Fails if a key there is newer than all of `entries`.
 * @param {"move" | "delete"} verb
 * @param {string} prefix
 * @param {Entry[]} entries
 * @param {{to?: string}} [more] */
export function onFolder(verb, prefix, entries, more = {}) {
  const seen = entries.reduce((newest, entry) => Math.max(newest, entry.ModifyIndex), 0);
  return call("PUT", `folder/${verb}`, { prefix, ...more, seen });
}

/** As few requests as possible. A group stays in one transaction unless it is too large for any.
 * @param {Operation[][]} groups */
export function batched(groups) {
  /** @type {{operations: Operation[], bytes: number}[]} */
  const batches = [];
  for (const group of groups) {
    const [last, bytes] = [batches.at(-1), fromText(encode(group)).length];
    if (last && last.operations.length + group.length <= OPERATIONS_MAX && last.bytes + bytes <= BYTES_MAX) {
      last.operations.push(...group);
      last.bytes += bytes;
    } else {
      batches.push({ operations: [...group], bytes });
    }
  }
  return batches.flatMap(({ operations, bytes }) =>
    bytes > BYTES_MAX ? operations.map(alone) : [transaction(operations)],
  );
}

/** A prefix of this prefix that can be in a path.
 * @param {string} prefix
 * @returns {string} */
export function reachable(prefix) {
  while (!fitsInPath(prefix)) prefix = prefix.slice(0, -1);
  return prefix;
}

/** All readable keys with a prefix, from the leader.
 * @param {string} prefix */
export async function readTree(prefix) {
  /** @type {Entry[]} */
  const entries = await perform(call("GET", `kv/${reachable(prefix)}`, { recurse: true })).catch((error) => {
    if (error instanceof ApiError && error.status === 404) return [];
    throw error;
  });
  const found = entries.filter((entry) => entry.Key.startsWith(prefix));
  const garbled = found.find((entry) => entry.Key.includes("\ufffd"));
  if (garbled) throw new Error(`The name "${garbled.Key}" is not valid UTF-8, so it can't be handled here.`);
  return found;
}

/** Those of these keys that exist, by name.
 * @param {string[]} keys */
export async function readKeys(keys) {
  /** @type {Map<string, Entry>} */
  const found = new Map();
  for (const request of batched(keys.map((Key) => [{ Verb: "get-or-empty", Key }]))) {
    for (const { KV } of (await perform(request)).Results ?? []) if (KV.ModifyIndex) found.set(KV.Key, KV);
  }
  return found;
}

/** A hook: one key, or null if it does not exist.
 * @param {string} Key
 * @returns {Live<Entry | null>} */
export function useEntry(Key) {
  const options = fitsInPath(Key) ? { blocking: true } : { transaction: encode([{ Verb: "get", Key }]) };
  const live = useLive(options.blocking ? `kv/${Key}` : "txn", {}, { ...options, missing: null });
  return { ...live, data: live.data && (live.data[0] ?? live.data.Results[0].KV) };
}
