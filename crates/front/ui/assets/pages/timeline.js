// What has changed, when, and who did it.

import { count, plain, shorten, time } from "../lib/format.js";
import { levelOfCheck } from "../lib/health.js";
import { HISTORY_POLL_MS, lengthOfRun } from "../lib/history.js";
import { useLive, useSettled } from "../lib/live.js";
import { linkTo, linkToFolder, linkToKey, parameter, route, setParameters } from "../lib/router.js";
import { html } from "../lib/view.js";
import { offer } from "../parts/action.js";
import { Input } from "../parts/field.js";
import { Status } from "../parts/icon.js";
import { Heading } from "../parts/layout.js";
import { Empty, Message, loaded } from "../parts/states.js";
import { undo } from "../parts/undo.js";
import { by } from "../parts/versions.js";
import { linkToEntry } from "./connect/requests.js";

const PAGE_EVENTS = 50;
const OUTPUT_CHARACTERS_MAX = 200;

/** Each filter of the route, with the parameter of this page that holds it. `node` would be taken for a page's name.
 * @type {[filter: string, parameter: string, field: Field][]} */
const FILTERS = [
  [
    "kind",
    "kind",
    {
      label: "Kind",
      type: "one",
      options: [
        ["", "Everything"],
        ["key", "Keys"],
        ["config", "Config entries"],
        ["acl", "ACLs"],
        ["health,member,service", "Health and members"],
        ["lock", "Lost locks"],
        ["election,cluster", "Elections and restores"],
        ["database", "Databases"],
      ],
    },
  ],
  [
    "since",
    "since",
    {
      label: "Time",
      type: "one",
      options: [
        ["", "Any time"],
        ["15m", "Last 15 minutes"],
        ["1h", "Last hour"],
        ["24h", "Last day"],
      ],
    },
  ],
  ["service", "service", { label: "Service" }],
  ["node", "on", { label: "Node" }],
  ["prefix", "prefix", { label: "Key prefix" }],
];

/** @param {TimelineEvent} event */
function addressOf({ Kind, Key, Keys, Name, Node, Service }) {
  if (Key !== null) return Kind === "lock" || Keys === 1 ? linkToKey(Key) : linkToFolder(Key.replace(/[^/]*$/, ""));
  if (Kind === "config") return linkToEntry(Name.split("/")[0], Service);
  if (Kind === "database") return linkTo("databases", Name);
  return Service ? linkTo("services", Service) : Node && linkTo("nodes", Node);
}

/** @param {TimelineEvent} event
 * @param {Horizon | null} restored Nothing before it can be undone. */
function item(event, restored) {
  const { Index, Kind, Text, To, Output, Count } = event;
  const href = addressOf(event);
  const run = `${event.Thinned ? "at least " : ""}${count(Count, "change")} in ${lengthOfRun(event)}`;
  const canUndo = (event.Keys > 0 || Kind === "config" || Kind === "acl") && Index > (restored?.Index ?? 0);
  const undone = Count > 1 ? `${Text}. Only the last of these ${Count} changes is undone.` : Text;
  return html`
    <li key="${Index} ${Text}">
      <div class="line">
        ${To ? html`<${Status} level=${levelOfCheck({ CheckID: event.Name, Status: To })} />` : html`<span class="tag">${Kind}</span>`}
        ${href ? html`<a href=${href}>${Text}</a>` : html`<strong>${Text}</strong>`}
        ${Count > 1 && html`<span class="tag accent">${run}</span>`}
        <div class="actions">
          ${canUndo && offer("Undo", undefined, () => undo(Index, undone))}
        </div>
      </div>
      <div class="line muted">
        <span>${time(event.Time)} · index ${Index}</span>
        ${by(event)}
        ${Output && html`<span>${shorten(plain(Output), OUTPUT_CHARACTERS_MAX)}</span>`}
      </div>
    </li>
  `;
}

/** @param {Timeline} timeline */
const list = ({ Events, Next, Horizon, Restored }) => html`
  ${
    Events.length
      ? html`<ul class="card list">${Events.map((event) => item(event, Restored))}</ul>`
      : html`<${Empty} icon="timeline" title="Nothing has happened">No event matches these filters.<//>`
  }
  <div class="pager">
    <span class="muted">The history reaches back to ${time(Horizon.Time)}.</span>
    <button disabled=${!parameter("before")} onClick=${() => setParameters({ before: "" })}>Newest</button>
    <button disabled=${!Next} onClick=${() => setParameters({ before: Next ?? "" })}>Older</button>
  </div>
`;

export function TimelinePage() {
  const query = useSettled(route.value.query);
  const filters = Object.fromEntries(FILTERS.map(([filter, name]) => [filter, query.get(name) ?? ""]));
  const page = { before: query.get("before") ?? "", limit: PAGE_EVENTS };
  /** @type {Live<Timeline>} */
  const live = useLive("history/timeline", { ...filters, ...page }, { everyMs: HISTORY_POLL_MS });
  const notBegun = html`
    <${Message} icon="timeline" title="The history has not begun" command="quorate operator upgrade finalize">
      It begins when the upgrade of the servers is finalized.
    <//>
  `;
  return html`
    <${Heading} title="Timeline" />
    <div class="toolbar labelled">
      ${FILTERS.map(
        ([, name, field]) =>
          html`<${Input} field=${field} value=${parameter(name)} set=${(it) => setParameters({ [name]: it, before: "" })} />`,
      )}
    </div>
    ${live.error?.status === 501 ? notBegun : loaded(live, list)}
  `;
}
