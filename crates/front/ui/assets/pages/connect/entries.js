// The config entries of one kind, and one entry.

import { isConnectOff } from "../../lib/api.js";
import { fromBase64, toText } from "../../lib/bytes.js";
import { command } from "../../lib/commands.js";
import { useDraft } from "../../lib/drafts.js";
import { useLive } from "../../lib/live.js";
import { link, setParameters } from "../../lib/router.js";
import { html } from "../../lib/view.js";
import { Button, offer } from "../../parts/action.js";
import { Input } from "../../parts/field.js";
import { Copyable, Facts, Heading, Notice, Output, metaTags } from "../../parts/layout.js";
import { Empty, both, loaded } from "../../parts/states.js";
import { Search, matching, table } from "../../parts/table.js";
import { undo } from "../../parts/undo.js";
import { VersionList } from "../../parts/versions.js";
import { useRoots } from "./ca.js";
import { Editor, create, erase, textOf } from "./editor.js";
import { KINDS, nameOf, needsFor } from "./kinds.js";
import { linkToEntry, parseEntry, warningOf } from "./requests.js";
import { Tabs } from "./tabs.js";

/** @import {Draft} from "./editor.js" */

/** @param {ConfigEntry[]} rows */
const entryTable = (rows) =>
  table(
    matching(rows, (row) => [nameOf(row), Object.entries(row.Meta ?? {}).map((pair) => pair.join("="))]),
    nameOf,
    {
      Name: (row) => html`<a href=${linkToEntry(row.Kind, nameOf(row))}>${nameOf(row)}</a>`,
      Metadata: (row) => metaTags(row.Meta ?? null, 4),
      "Modify index": (row) => row.ModifyIndex,
    },
  );

/** @param {{kind: string}} props */
export function AllEntries({ kind }) {
  /** @type {Live<ConfigEntry[]>} */
  const live = useLive(`config/${kind}`, {}, { blocking: true });
  // While Connect is off, entries can still be listed. Only the other routes say that it is.
  const roots = useRoots();
  const isOff = isConnectOff(roots.error);
  const options = [...new Set([...KINDS.keys(), kind])].map((it) => [it, it]);
  const about = KINDS.get(kind)?.about;
  return html`
    <${Tabs} current="config">${live.data && !isOff && offer("New entry", undefined, () => create(kind), "primary")}<//>
    <div class="toolbar labelled">
      <${Input} field=${{ label: "Kind", type: "one", options }} value=${kind} set=${(it) => setParameters({ kind: it })} />
      <${Search} label="Search entries" />
    </div>
    ${loaded(isOff && !live.data?.length ? both(live, roots) : live, (rows) =>
      rows.length
        ? html`${entryTable(rows)}<p class="muted">${about}</p>`
        : html`<${Empty} icon="file" title="No ${kind} entries">${about}<//>`,
    )}
  `;
}

/** @param {ConfigEntry} entry */
function shownText(entry) {
  const shown = entry.Kind === "inline-certificate" ? { ...entry, PrivateKey: "(hidden)" } : entry;
  return textOf(shown);
}

/** @param {ConfigEntry} entry
 * @param {Headers} [headers] */
function details(entry, headers) {
  const warning = warningOf(headers);
  return html`
    ${warning && html`<${Notice} level="warning">${warning}<//>`}
    <${Facts} of=${[
      ["Kind", entry.Kind],
      ["Modify index", entry.ModifyIndex],
    ]} />
    <div class="card value"><${Output} text=${shownText(entry)} /></div>
    <${Copyable} text=${command("config read", [`-kind=${entry.Kind}`, `-name=${nameOf(entry)}`])} />
  `;
}

/** @param {{kind: string, name: string}} props */
export function OneEntry({ kind, name }) {
  /** @type {Live<ConfigEntry | null>} */
  const live = useLive(`config/${kind}/${name}`, {}, { blocking: true, missing: null, parse: parseEntry });
  /** @type {ReturnType<typeof useDraft<Draft>>} */
  const [draft, setDraft] = useDraft(`${kind}/${name}`);
  const needs = needsFor(kind, name);
  const actions = (/** @type {ConfigEntry} */ entry) => html`
    ${offer("Delete", needs, () => erase(entry), "danger")}
    <${Button} kind="primary" needs=${needs} onClick=${() => setDraft({ base: entry, text: textOf(entry) })}>Edit<//>
  `;
  const textOfVersion = (/** @type {string} */ value) => shownText(parseEntry(toText(fromBase64(value)) ?? "{}"));
  const undoNewest = (/** @type {Version} */ { Index, Action }, /** @type {boolean} */ isNewest) =>
    isNewest &&
    ["created", "changed", "deleted"].includes(Action) &&
    offer("Undo", needs, () => undo(Index, `${kind} "${name}" ${Action}`));
  return html`
    <${Heading} title=${name} above=${[
      ["Connect", link("connect")],
      [kind, link("connect/config", { kind })],
    ]}>
      ${!draft && live.data && actions(live.data)}
    <//>
    ${loaded(live, (entry) => {
      if (draft) return html`<${Editor} draft=${draft} setDraft=${setDraft} current=${entry} />`;
      return entry
        ? details(entry, live.headers)
        : html`<${Empty} icon="file" title="No such entry">It may have been deleted.<//>`;
    })}
    ${!draft && html`<${VersionList} path="history/config/${kind}/${name}" textOf=${textOfVersion} actions=${undoNewest} />`}
  `;
}
