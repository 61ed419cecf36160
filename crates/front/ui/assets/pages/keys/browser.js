// Keys by folder or as a flat list, and the search in their names and values.

import { count } from "../../lib/format.js";
import { useLive, useSettled } from "../../lib/live.js";
import { linkToFolder, linkToKey, parameter, route } from "../../lib/router.js";
import { html, useEffect, useMemo, useState } from "../../lib/view.js";
import { offer, propose } from "../../parts/action.js";
import { Input } from "../../parts/field.js";
import { Icon } from "../../parts/icon.js";
import { Heading, Notice, code } from "../../parts/layout.js";
import { Empty, loaded } from "../../parts/states.js";
import { Choice, Search, table } from "../../parts/table.js";
import { baseName, create, erase, exportKeys, importKeys, parentOf, transfer } from "./actions.js";
import { OneKey } from "./editor.js";
import { reachable } from "./requests.js";

const MATCHES_MAX = 500;

export function Keys() {
  const { rest } = route.value;
  const key = parameter("key") || (rest.at(-1) === "edit" ? rest.slice(0, -1).join("/") : "");
  if (key) return html`<${OneKey} name=${key} above=${breadcrumbs(key)} />`;
  // Consul's form for a new key is at FOLDER/create.
  const path = parameter("folder") || (rest.at(-1) === "create" ? rest.slice(0, -1) : rest).join("/");
  return html`<${Folder} folder=${path && !path.endsWith("/") ? `${path}/` : path} />`;
}

/** @param {string} name */
function breadcrumbs(name) {
  const crumbs = [];
  while (name) {
    name = parentOf(name);
    crumbs.unshift([name ? name.slice(parentOf(name).length, -1) || "(empty)" : "Keys", linkToFolder(name)]);
  }
  return crumbs;
}

/** The folders and keys directly in a folder, folders first.
 * @param {string} folder
 * @param {string[]} keys */
function childrenOf(folder, keys) {
  const ends = keys.map((key) => key.indexOf("/", folder.length) + 1);
  const folders = new Set(keys.flatMap((key, at) => (ends[at] ? key.slice(0, ends[at]) : [])));
  return [...folders, ...keys.filter((_, at) => !ends[at])];
}

/** @param {{folder: string}} props */
function Listing({ folder }) {
  const [isFlat, prefix] = [parameter("view") === "flat", reachable(folder)];
  const separator = isFlat || prefix !== folder ? "" : "/";
  /** @type {Live<string[]>} */
  const live = useLive(`kv/${prefix}`, { keys: true, separator }, { blocking: true, missing: [] });
  const names = useMemo(() => {
    const keys = (live.data ?? []).filter((key) => key.startsWith(folder));
    return isFlat ? keys : childrenOf(folder, keys);
  }, [live.data, isFlat]);
  const Name = (/** @type {string} */ name) => {
    const isFolder = !isFlat && name.endsWith("/") && name !== folder;
    return html`
      <a class="entry" href=${isFolder ? linkToFolder(name) : linkToKey(name)}>
        <${Icon} name=${isFolder ? "folder" : "file"} />
        ${name.slice(folder.length) || "(the folder's own key)"}
      </a>
    `;
  };
  const empty = html`
    <${Empty} icon="keys" title="No keys here" command="quorate kv put config/greeting hello">
      Create a key, or import a file.
    <//>
  `;
  return html`
    ${loaded(live, () => (names.length ? table(names, String, { Name }) : empty))}
    ${live.error?.status === 403 && html`<${OpenFolder} start=${folder} />`}
  `;
}

/** With `enable_key_list_policy`, a token may list a folder but none of those above it.
 * @param {{start: string}} props */
function OpenFolder({ start }) {
  const [folder, setFolder] = useState(start);
  return html`
    <div class="card form narrow">
      <${Input} field=${{ label: "A folder that you may list" }} value=${folder} set=${setFolder} />
      <a class="button" href=${linkToFolder(folder)}>Open</a>
    </div>
  `;
}

/** @param {{folder: string, search: string}} props */
function Matches({ folder, search }) {
  /** @type {Live<{Matches: {Key: string, Excerpt: string}[], Truncated: boolean}>} */
  const live = useLive("search/kv", { q: search, prefix: folder, limit: MATCHES_MAX });
  return loaded(
    live,
    ({ Matches, Truncated }) => html`
      ${
        Truncated &&
        html`
          <${Notice} level="warning">
            The search stopped after ${count(Matches.length, "match", "matches")}. Type more, or search in a folder.
          <//>
        `
      }
      ${table(Matches, (row) => row.Key, {
        Name: (row) => html`<a href=${linkToKey(row.Key)}>${row.Key}</a>`,
        "In the value": (row) => row.Excerpt && code(row.Excerpt),
      })}
    `,
  );
}

/** @param {{folder: string}} props */
function Folder({ folder }) {
  const search = useSettled(parameter("filter"));
  const selection = { name: folder };
  useEffect(() => void (route.value.rest.at(-1) === "create" && propose(create(folder))), []);
  return html`
    <${Heading} title=${baseName(folder) || "Keys"} above=${breadcrumbs(folder)}>
      ${
        folder && [
          offer("Copy", undefined, () => transfer("Copy", selection)),
          offer("Move", ["key", folder], () => transfer("Move", selection)),
          offer("Delete", ["key", folder], () => erase(selection), "danger"),
        ]
      }
      ${offer("Export", undefined, () => exportKeys(folder))}
      ${offer("Import", undefined, importKeys)}
      ${offer("New key", undefined, () => create(folder), "primary")}
    <//>
    <div class="toolbar">
      <${Search} label="Search names and values" />
      <${Choice}
        name="view"
        choices=${[
          ["", "Tree"],
          ["flat", "Flat"],
        ]}
      />
    </div>
    ${search ? html`<${Matches} folder=${folder} search=${search} />` : html`<${Listing} folder=${folder} />`}
  `;
}
