// Creating, saving, copying, moving, deleting, importing and exporting keys.

import { keysToJson, parseJson } from "../../lib/api.js";
import { download, fromBase64, fromText, readText, toBase64, toText } from "../../lib/bytes.js";
import { command } from "../../lib/commands.js";
import { count } from "../../lib/format.js";
import { fitsInPath, go, linkToFolder, linkToKey } from "../../lib/router.js";
import { html } from "../../lib/view.js";
import { Notice, Output } from "../../parts/layout.js";
import { alone, batched, onFolder, readKeys, readTree, remove, unchanged, write } from "./requests.js";

const LISTED_MAX = 200;
const FLAGS_LIMIT = 2n ** 64n;
/** An import is planned in the browser's memory. */
const IMPORT_BYTES_MAX = 32 << 20;

/** What an action applies to: one key, or all in a folder.
 * @typedef {{name: string, entry?: Entry}} Selection */

/** @param {string} name */
export const parentOf = (name) => name.slice(0, name.slice(0, -1).lastIndexOf("/") + 1);

/** @param {string} name */
export const baseName = (name) => name.slice(parentOf(name).length);

/** @param {Selection} selection */
async function entriesOf({ name, entry }) {
  const entries = entry ? [entry] : await readTree(name);
  if (!entries.length) throw new Error("There are no keys in this folder.");
  return entries;
}

/** @param {string} key
 * @param {string} flags */
function checkedFlags(key, flags) {
  if (/^\d+$/.test(flags) && BigInt(flags) < FLAGS_LIMIT) return BigInt(flags).toString();
  throw new Error(`The flags of "${key}" must be a whole number from 0 to ${FLAGS_LIMIT - 1n}.`);
}

/** The plan to write one key.
 * @param {string} key
 * @param {Uint8Array} bytes
 * @param {string} flags
 * @param {number} index
 * @returns {Plan} */
export function planWrite(key, bytes, flags, index) {
  const content = { Value: toBase64(bytes), Flags: checkedFlags(key, flags) };
  const text = toText(bytes);
  // The command reads "@name" and "-" as files.
  const [encoding, value] = text === undefined || /^[@-]/.test(text) ? [["-base64"], content.Value] : [[], text];
  const options = ["-cas", `-modify-index=${index}`, `-flags=${content.Flags}`, ...encoding];
  return {
    calls: [alone(write(key, content, index))],
    command: fitsInPath(key) ? command("kv put", options, [key, value]) : undefined,
  };
}

/** The plan for many keys.
 * @param {{line: string, operations: import("./requests.js").Operation[]}[]} changes
 * @param {Call} [whole] Does it all in one step, if one transaction can't.
 * @returns {Plan} */
function planMany(changes, whole) {
  const batches = batched(changes.map((change) => change.operations));
  const calls = whole && batches.length > 1 ? [whole] : batches;
  const lines = changes.slice(0, LISTED_MAX).map((change) => change.line);
  const preview = html`
    <strong>${count(changes.length, "key")}</strong>
    <${Output} text=${lines.join("\n") + (changes.length > LISTED_MAX ? "\n…" : "")} />
    ${
      calls.length > 1 &&
      html`
        <${Notice} level="warning">
          This is too much for one transaction, and takes ${calls.length} requests. If one fails, the earlier ones stay
          in effect.
        <//>
      `
    }
  `;
  return { calls, preview };
}

/** @param {string} name The start of the name, or all of it.
 * @returns {Action} */
export const create = (name) => ({
  title: "New key",
  verb: "Create",
  success: "Key created",
  fields: { key: { label: "Key", value: name, example: "config/web/limit" }, value: { label: "Value", type: "lines" } },
  plan({ key, value }) {
    if (key.startsWith("/")) throw new Error("A key must not begin with a slash.");
    return key ? { ...planWrite(key, fromText(value), "0", 0), after: () => go(linkToKey(key)) } : undefined;
  },
});

/** @param {"Copy" | "Move"} verb
 * @param {Selection} selection
 * @returns {Action} */
export const transfer = (verb, { name, entry }) => ({
  title: `${verb} ${name}`,
  text: "Values and flags are kept. Existing keys are never overwritten.",
  verb,
  success: verb === "Copy" ? "Copied" : "Moved",
  isDestructive: verb === "Move",
  fields: { to: { label: "To", value: name } },
  async plan({ to }) {
    // As with mv, a key that goes into a folder keeps its name.
    const target = to + (to.endsWith("/") ? (entry ? baseName(name) : "") : entry ? "" : "/");
    if (!to || to === name || target === name) return undefined;
    if (to.startsWith("/")) throw new Error("A key must not begin with a slash.");
    const sources = await entriesOf({ name, entry });
    const changes = sources.map((source) => {
      if (verb === "Move" && source.Session) throw new Error(`"${source.Key}" is locked, and a lock can't be moved.`);
      const key = target + source.Key.slice(name.length);
      const copy = write(key, source, 0);
      return {
        key,
        line: `${source.Key} → ${key}`,
        operations: verb === "Move" ? [unchanged(source), copy, remove(source)] : [copy],
      };
    });
    const [taken] = (await readKeys(changes.map((change) => change.key))).keys();
    if (taken) throw new Error(`"${taken}" already exists.`);
    const whole = verb === "Move" && !entry ? onFolder("move", name, sources, { to: target }) : undefined;
    return { ...planMany(changes, whole), after: () => go(entry ? linkToKey(target) : linkToFolder(target)) };
  },
});

/** @param {Selection} selection
 * @returns {Action} */
export const erase = (selection) => ({
  title: `Delete ${selection.name}`,
  text: "The timeline can undo this only if the history keeps these keys. It stops if one of these keys changes before you confirm.",
  verb: "Delete",
  success: "Deleted",
  isDestructive: true,
  async plan() {
    const entries = await entriesOf(selection);
    const changes = entries.map((it) => ({ line: it.Key + (it.Session ? " (locked)" : ""), operations: [remove(it)] }));
    const whole = selection.entry ? undefined : onFolder("delete", selection.name, entries);
    return { ...planMany(changes, whole), after: () => go(linkToFolder(parentOf(selection.name))) };
  },
});

/** @param {string} folder
 * @returns {Action} */
export const exportKeys = (folder) => ({
  title: `Export ${folder || "all keys"}`,
  verb: "Download",
  success: "Exported",
  async plan() {
    const entries = (await entriesOf({ name: folder })).map((it) => ({
      key: it.Key,
      flags: it.Flags,
      value: it.Value ?? "",
    }));
    return {
      calls: [],
      command: command("kv export", [], [folder]),
      preview: html`<p>${count(entries.length, "key")} that you may read, with values and flags.</p>`,
      after: () => download("keys.json", keysToJson(entries, "\t")),
    };
  },
});

/** Reads a file of `kv export`. As for the command, a field's case does not matter, and the last entry of a key counts.
 * @param {File} file */
async function readExport(file) {
  if (file.size > IMPORT_BYTES_MAX) throw new Error("The file is larger than 32 MiB. Use quorate kv import.");
  const list = parseJson(await readText(file));
  if (!Array.isArray(list)) throw new Error("The file must be a JSON list, as quorate kv export writes it.");
  return new Map(
    list.map((item, at) => {
      const { key, flags, value } = Object.fromEntries(
        Object.entries(item ?? {}).map(([name, it]) => [name.toLowerCase(), it]),
      );
      if (typeof key !== "string" || !key) throw new Error(`Entry ${at + 1} has no key.`);
      const Value = typeof (value ?? "") === "string" ? (value ?? "").replace(/[\r\n]/g, "") : "?";
      if (Value.length % 4 || !/^[A-Za-z0-9+/]*={0,2}$/.test(Value))
        throw new Error(`The value of "${key}" is not base64.`);
      return [key, { Value: toBase64(fromBase64(Value)), Flags: checkedFlags(key, String(flags ?? 0)) }];
    }),
  );
}

/** @returns {Action} */
export const importKeys = () => ({
  title: "Import keys",
  text: "Keys get the names that they have in the file.",
  verb: "Import",
  success: "Imported",
  isDestructive: true,
  fields: { file: { label: "Exported file", type: "file" } },
  async plan({ file }) {
    if (!file) return undefined;
    const wanted = await readExport(file);
    const existing = await readKeys([...wanted.keys()]);
    const changes = [...wanted].flatMap(([key, content]) => {
      const old = existing.get(key);
      if (old && (old.Value ?? "") === content.Value && old.Flags === content.Flags) return [];
      return {
        old,
        line: `${old ? "overwrite" : "create   "} ${key}`,
        operations: [write(key, content, old?.ModifyIndex ?? 0)],
      };
    });
    if (!changes.length) throw new Error("This file would change nothing.");
    changes.sort((a, b) => Number(!a.old) - Number(!b.old));
    return planMany(changes);
  },
});
