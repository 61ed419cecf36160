// One key: its value, and an editor that never overwrites a change which the user hasn't seen.

import { messageOf } from "../../lib/api.js";
import { download, fromBase64, fromHex, fromText, toHex, toText } from "../../lib/bytes.js";
import { useDraft } from "../../lib/drafts.js";
import { count } from "../../lib/format.js";
import { fitsInPath, link } from "../../lib/router.js";
import { html, useLayoutEffect, useMemo, useState } from "../../lib/view.js";
import { Button, offer } from "../../parts/action.js";
import { Diff } from "../../parts/diff.js";
import { Input } from "../../parts/field.js";
import { Facts, Heading, Notice, Output, Section } from "../../parts/layout.js";
import { Empty, loaded } from "../../parts/states.js";
import { VersionList } from "../../parts/versions.js";
import { baseName, create, erase, planWrite, transfer } from "./actions.js";
import { useEntry } from "./requests.js";

/** Far above the default limit of a value, and about as much as a text field can take. */
const FILE_BYTES_MAX = 4 << 20;

/** `base` is the version that editing began with. A text field has only line feeds, so `lineEnd` restores the rest.
 * @typedef {{base: Entry, flags: string, text: string, isHex: boolean, lineEnd: string}} Draft */

/** @param {Uint8Array} bytes */
function editable(bytes) {
  const text = toText(bytes);
  const lineEnd = text?.includes("\r") ? "\r\n" : "\n";
  return { text: text?.replaceAll("\r", "") ?? toHex(bytes), isHex: text === undefined, lineEnd };
}

/** @param {Draft} draft */
const bytesOf = ({ text, isHex, lineEnd }) => (isHex ? fromHex(text) : fromText(text.replaceAll("\n", lineEnd)));

/** @param {Entry | null} before
 * @param {Uint8Array} bytes
 * @param {string} flags */
function difference(before, bytes, flags) {
  const values = [fromBase64(before?.Value ?? ""), bytes];
  const texts = values.map(toText);
  const [a, b] = texts.includes(undefined) ? values.map(toHex) : texts;
  return html`
    <${Diff} before=${a} after=${b} />
    ${before && before.Flags !== flags && html`<p>The flags change from ${before.Flags} to ${flags}.</p>`}
  `;
}

/** @param {Draft} draft
 * @param {Entry | null} current
 * @param {() => void} after
 * @returns {Action} */
function save(draft, current, after) {
  const isConflict = current?.ModifyIndex !== draft.base.ModifyIndex;
  const flags = current && draft.flags === draft.base.Flags ? current.Flags : draft.flags;
  return {
    title: `Save ${draft.base.Key}`,
    text: isConflict ? "This replaces a change that somebody else made while you were editing." : undefined,
    verb: isConflict ? "Overwrite" : "Save",
    success: "Saved",
    isDestructive: isConflict,
    plan() {
      const bytes = bytesOf(draft);
      const plan = planWrite(draft.base.Key, bytes, flags, current?.ModifyIndex ?? 0);
      return { ...plan, preview: difference(current, bytes, flags), after };
    },
  };
}

/** @param {string} name
 * @param {Version} version
 * @param {Entry | null} current
 * @returns {Action} */
const restore = (name, { Index, Value, Flags }, current) => ({
  title: `Restore ${name}`,
  text:
    `This writes the value of index ${Index} again, as a new version. ` +
    (current?.Session
      ? "A session holds the key. It keeps its lock, and may not notice the new value."
      : "No lock comes back, so the key stays until somebody deletes it."),
  verb: "Restore",
  success: "Restored",
  plan() {
    const bytes = fromBase64(Value);
    return { ...planWrite(name, bytes, Flags, current?.ModifyIndex ?? 0), preview: difference(current, bytes, Flags) };
  },
});

/** @param {{name: string, current: Entry | null}} props */
function KeyVersions({ name, current }) {
  const textOf = (/** @type {string} */ value) => toText(fromBase64(value)) ?? toHex(fromBase64(value));
  const actions = (/** @type {Version} */ version, /** @type {boolean} */ isNewest) =>
    version.Value !== null && !isNewest && offer("Restore", undefined, () => restore(name, version, current));
  if (!fitsInPath(name))
    return html`<p class="muted">No versions are shown, because this key's name can't be part of a URL.</p>`;
  return html`<${VersionList} path="history/kv/${name}" textOf=${textOf} actions=${actions} />`;
}

/** @param {{draft: Draft, setDraft: (draft?: Draft) => void, current: Entry | null}} props */
function Editor({ draft, setDraft, current }) {
  const [error, setError] = useState("");
  useLayoutEffect(() => document.querySelector("textarea")?.focus(), []);
  const theirs = useMemo(() => current && difference(draft.base, fromBase64(current.Value), current.Flags), [current]);
  const load = async (/** @type {File | undefined} */ file) => {
    if (!file) return;
    if (file.size > FILE_BYTES_MAX) throw new Error("The file is larger than 4 MiB.");
    setDraft({ ...draft, ...editable(new Uint8Array(await file.arrayBuffer())) });
  };
  return html`
    <div role="alert">
      ${
        current?.ModifyIndex !== draft.base.ModifyIndex &&
        html`
          <${Notice} level="warning">
            <strong>Somebody ${current ? "changed" : "deleted"} this key while you were editing.</strong>
            ${theirs}
          <//>
        `
      }
      ${error && html`<${Notice} level="critical">${error}<//>`}
    </div>
    <div class="card form editor">
      <${Input}
        field=${{ label: draft.isHex ? "Value (hex)" : "Value", type: "lines" }}
        value=${draft.text}
        set=${(text) => setDraft({ ...draft, text })}
      />
      <div class="toolbar">
        <${Input} field=${{ label: "Flags" }} value=${draft.flags} set=${(flags) => setDraft({ ...draft, flags })} />
        <${Input}
          field=${{ label: "Replace with a file", type: "file" }}
          set=${(file) =>
            load(file)
              .then(() => "", messageOf)
              .then(setError)}
        />
      </div>
      <footer>
        <button onClick=${() => setDraft()}>Discard</button>
        ${offer("Review changes", undefined, () => save(draft, current, () => setDraft()), "primary")}
      </footer>
    </div>
  `;
}

/** @param {{entry: Entry}} props */
function Value({ entry }) {
  const bytes = useMemo(() => fromBase64(entry.Value), [entry]);
  const { text, isHex } = useMemo(() => editable(bytes), [bytes]);
  const saveFile = html`<button onClick=${() => download(baseName(entry.Key), bytes)}>Download</button>`;
  return html`
    <${Facts}
      of=${[
        ["Size", count(bytes.length, "byte")],
        ["Flags", entry.Flags],
        ["Modify index", String(entry.ModifyIndex)],
        ["Locked by", entry.Session && html`<a href=${link("locks", { filter: entry.Session })}>${entry.Session}</a>`],
      ]}
    />
    <${Section} title=${isHex ? "Value (hex)" : "Value"} actions=${saveFile}>
      ${
        text
          ? html`<div class="card value"><${Output} text=${text} /></div>`
          : html`<p class="muted">The value is empty.</p>`
      }
    <//>
  `;
}

/** @param {{name: string, above: [string, string][]}} props */
export function OneKey({ name, above }) {
  const live = useEntry(name);
  /** @type {ReturnType<typeof useDraft<Draft>>} */
  const [draft, setDraft] = useDraft(name);
  /** @type {Permission} */
  const needs = ["key", name];
  const actions = (/** @type {Entry} */ entry) => html`
    ${offer("Copy", undefined, () => transfer("Copy", { name, entry }))}
    ${offer("Move", needs, () => transfer("Move", { name, entry }))}
    ${offer("Delete", needs, () => erase({ name, entry }), "danger")}
    <${Button}
      kind="primary"
      needs=${needs}
      onClick=${() => setDraft({ base: entry, flags: entry.Flags, ...editable(fromBase64(entry.Value)) })}
    >
      Edit
    <//>
  `;
  return html`
    <${Heading} title=${baseName(name)} above=${above}>
      ${!draft && live.data && actions(live.data)}
      ${!draft && live.data === null && offer("Create", needs, () => create(name), "primary")}
    <//>
    ${loaded(live, (entry) => {
      if (draft) return html`<${Editor} draft=${draft} setDraft=${setDraft} current=${entry} />`;
      return entry
        ? html`<${Value} entry=${entry} />`
        : html`<${Empty} icon="keys" title="No such key">It may have been moved or deleted.<//>`;
    })}
    ${!draft && live.data !== undefined && html`<${KeyVersions} name=${name} current=${live.data} />`}
  `;
}
