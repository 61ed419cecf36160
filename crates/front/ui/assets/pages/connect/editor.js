// Creating, editing and deleting a config entry as JSON. No change is overwritten that the user hasn't seen.

import { messageOf } from "../../lib/api.js";
import { go, link } from "../../lib/router.js";
import { html, useLayoutEffect } from "../../lib/view.js";
import { offer } from "../../parts/action.js";
import { Diff } from "../../parts/diff.js";
import { Input } from "../../parts/field.js";
import { Notice } from "../../parts/layout.js";
import { INTENTIONS, KINDS, nameOf } from "./kinds.js";
import { contentOf, linkToEntry, planDelete, planWrite, readEntry } from "./requests.js";

/** `base` is the version that editing began with.
 * @typedef {{base: ConfigEntry, text: string}} Draft */

/** @type {Field} */
const TEXT = { label: "Entry (JSON)", type: "lines" };

/** @param {ConfigEntry | null} entry */
export const textOf = (entry) => (entry ? JSON.stringify(contentOf(entry), null, 2) : "");

/** Which entry a text would write. The servers validate the rest, and take keys in any case.
 * @param {string} text */
function identify(text) {
  let fields;
  try {
    fields = Object.entries(JSON.parse(text) ?? {});
  } catch (cause) {
    throw new Error(`This is not JSON: ${messageOf(cause)}. For HCL, use "quorate config write".`, { cause });
  }
  const [kind, name] = ["kind", "name"].map((key) => fields.find(([it]) => it.toLowerCase() === key)?.[1]);
  if (!kind || typeof kind !== "string") throw new Error('An entry is a JSON object with a "Kind".');
  return { kind, name: kind === "mesh" ? kind : String(name ?? "") };
}

/** @param {string} Kind
 * @returns {Action} */
export const create = (Kind) => ({
  title: "New config entry",
  text: Kind === "mesh" ? undefined : "It needs at least a Kind and a Name.",
  verb: "Create",
  success: "Entry created",
  fields: { text: { ...TEXT, value: JSON.stringify({ Kind, Name: "", ...KINDS.get(Kind)?.example }, null, 2) } },
  async plan({ text }) {
    const { kind, name } = identify(text.trim());
    if (!name) return undefined;
    if (await readEntry(kind, name)) throw new Error("This entry exists already. Edit it instead.");
    return { ...planWrite(text.trim(), null), after: () => go(linkToEntry(kind, name)) };
  },
});

/** @param {ConfigEntry} entry
 * @returns {Action} */
export const erase = (entry) => ({
  title: `Delete ${entry.Kind} ${nameOf(entry)}`,
  text:
    entry.Kind === INTENTIONS
      ? "This deletes every intention with this destination."
      : "The timeline can undo this if the history keeps old values.",
  verb: "Delete",
  success: "Entry deleted",
  isDestructive: true,
  plan: () => ({ ...planDelete(entry), after: () => go(link("connect/config", { kind: entry.Kind })) }),
});

/** @param {ConfigEntry | null} entry */
const warnOfIds = (entry) =>
  entry?.Sources?.some((it) => it.LegacyID) &&
  html`<${Notice} level="warning">These intentions lose their IDs. To keep them, edit each under Intentions.<//>`;

/** @param {Draft} draft
 * @param {ConfigEntry | null} current
 * @param {() => void} after
 * @returns {Action} */
function save({ base, text }, current, after) {
  const isConflict = textOf(current) !== textOf(base);
  return {
    title: `Save ${base.Kind} ${nameOf(base)}`,
    text: isConflict ? "This replaces a change that somebody else made while you were editing." : undefined,
    verb: isConflict ? "Overwrite" : "Save",
    success: "Entry saved",
    isDestructive: isConflict,
    plan() {
      const { kind, name } = identify(text.trim());
      if (kind !== base.Kind || name !== nameOf(base))
        throw new Error("The Kind and Name can't change. Create a new entry instead.");
      const preview = html`<${Diff} before=${textOf(current)} after=${text} />${warnOfIds(current)}`;
      return { ...planWrite(text.trim(), current), preview, after };
    },
  };
}

/** @param {{draft: Draft, setDraft: (draft?: Draft) => void, current: ConfigEntry | null}} props */
export function Editor({ draft, setDraft, current }) {
  useLayoutEffect(() => document.querySelector("textarea")?.focus(), []);
  const [base, theirs] = [textOf(draft.base), textOf(current)];
  return html`
    <div role="alert">
      ${
        theirs !== base &&
        html`
          <${Notice} level="warning">
            <strong>Somebody ${current ? "changed" : "deleted"} this entry while you were editing.</strong>
            ${current && html`<${Diff} before=${base} after=${theirs} />`}
          <//>
        `
      }
    </div>
    <div class="card form editor">
      <${Input} field=${TEXT} value=${draft.text} set=${(text) => setDraft({ ...draft, text })} />
      <footer>
        <button onClick=${() => setDraft()}>Discard</button>
        ${offer("Review changes", undefined, () => save(draft, current, () => setDraft()), "primary")}
      </footer>
    </div>
  `;
}
