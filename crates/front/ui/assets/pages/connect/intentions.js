// Intentions by precedence, each with the effect that it has here.

import { count } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { linkTo } from "../../lib/router.js";
import { html } from "../../lib/view.js";
import { offer } from "../../parts/action.js";
import { Status } from "../../parts/icon.js";
import { Empty, loaded } from "../../parts/states.js";
import { Search, matching, table } from "../../parts/table.js";
import { create, edit, erase } from "./intention-actions.js";
import { INTENTIONS } from "./kinds.js";
import { linkToEntry } from "./requests.js";
import { Tabs } from "./tabs.js";

/** A hook: all intentions that the token may read, the highest precedence first.
 * @returns {Live<Intention[]>} */
export const useIntentions = () => useLive("connect/intentions", {}, { blocking: true });

/** @type {(pattern: string, service: string) => boolean} */
const covers = (pattern, service) => pattern === "*" || pattern === service;

/** @type {(intention: Intention, service: string) => boolean} */
export const isFrom = (it, service) => !it.SourcePeer && covers(it.SourceName, service);

/** Destinations are names of config entries, in which case doesn't matter.
 * @type {(intention: Intention, service: string) => boolean} */
export const isTo = (it, service) => covers(it.DestinationName.toLowerCase(), service.toLowerCase());

/** Why an intention denies, at least in the built-in proxy.
 * @param {Intention} intention */
function obstacleOf({ Action, Permissions, JWT, SourcePeer, SourceSamenessGroup }) {
  if (JWT?.Providers) return "JWTs are not verified, so all sources are denied";
  if (Permissions?.length) return `${count(Permissions.length, "HTTP rule needs", "HTTP rules need")} Envoy`;
  return Action === "allow" && (SourcePeer || SourceSamenessGroup) ? "Needs peering" : undefined;
}

/** @param {Intention} intention */
export const effectOf = (intention) => {
  if (intention.Permissions?.length && !intention.JWT?.Providers) return "by request";
  return obstacleOf(intention) ? "denied here" : intention.Action;
};

/** @type {(intention: Intention) => Level} */
export const levelOf = (it) => (obstacleOf(it) ? "warning" : it.Action === "allow" ? "passing" : "critical");

/** @param {Intention} intention */
function effect(intention) {
  const obstacle = obstacleOf(intention);
  return html`
    <span class="line">
      <${Status} level=${levelOf(intention)}>${effectOf(intention)}<//>
      ${obstacle && html`<a href=${linkToEntry(INTENTIONS, intention.DestinationName)}>${obstacle}</a>`}
    </span>
  `;
}

/** @param {string} name */
const service = (name) => (name === "*" ? "All services (*)" : html`<a href=${linkTo("services", name)}>${name}</a>`);

/** @param {Intention} intention */
function source({ SourceName, SourcePeer, SourceSamenessGroup }) {
  if (SourcePeer) return `${SourceName} of peer ${SourcePeer}`;
  return SourceSamenessGroup ? `${SourceName} of group ${SourceSamenessGroup}` : service(SourceName);
}

/** @param {Intention[]} rows
 * @param {string} [pageParameter] */
export const intentionTable = (rows, pageParameter) =>
  table(
    rows,
    (row) => JSON.stringify([row.SourcePeer, row.SourceSamenessGroup, row.SourceName, row.DestinationName]),
    {
      Source: source,
      Destination: (row) => service(row.DestinationName),
      Effect: effect,
      Precedence: (row) => row.Precedence,
      Description: (row) => row.Description,
      Actions: (row) => html`
        <div class="actions">
          ${offer("Edit", ["intention", row.DestinationName], () => edit(row))}
          ${offer("Delete", ["intention", row.DestinationName], () => erase(row), "danger")}
        </div>
      `,
    },
    pageParameter,
  );

export function Intentions() {
  const live = useIntentions();
  const list = (/** @type {Intention[]} */ rows) => html`
    <div class="toolbar"><${Search} label="Search intentions" /></div>
    ${intentionTable(matching(rows, (row) => [row.SourceName, row.DestinationName, row.Description, effectOf(row)]))}
    <p class="muted">The first intention that matches a connection decides. Without one, the default policy does.</p>
  `;
  const empty = html`
    <${Empty} icon="connect" title="No intentions" command="quorate intention create web db">
      An intention allows or denies connections from one service to another. Without one, the default policy decides.
    <//>
  `;
  // The permission depends on the destination, which isn't known yet.
  return html`
    <${Tabs} current="intentions">${live.data && offer("New intention", undefined, create, "primary")}<//>
    ${loaded(live, (rows) => (rows.length ? list(rows) : empty))}
  `;
}
