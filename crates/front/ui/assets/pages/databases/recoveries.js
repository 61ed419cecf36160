// Past and running recoveries, with their steps and each observer's vote.

import { duration, time } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { link, linkTo, parameter } from "../../lib/router.js";
import { html } from "../../lib/view.js";
import { offer } from "../../parts/action.js";
import { Status } from "../../parts/icon.js";
import { Facts, Heading, Section, tags } from "../../parts/layout.js";
import { loaded } from "../../parts/states.js";
import { table } from "../../parts/table.js";
import { acknowledge, stateOf, steps } from "./actions.js";

/** How many the route returns at once. */
const LISTED_MAX = 50;

/** @type {Record<string, Level>} */
const VOTES = { down: "critical", up: "passing" };

/** @param {Recovery} recovery */
const acknowledgeButton = (recovery) =>
  recovery.NeedsAcknowledgement && offer("Acknowledge", ["operator"], () => acknowledge(recovery), "primary");

/** @param {{cluster: string}} props */
export function Recoveries({ cluster }) {
  /** @type {Live<Recovery[]>} */
  const live = useLive("failover/recoveries", { cluster, before: parameter("before") });
  return loaded(live, (rows) => {
    if (!rows.length) return html`<p class="muted">There have been none.</p>`;
    return html`
      ${table(rows, (row) => String(row.ID), {
        Recovery: (row) =>
          html`<a href=${linkTo("databases", cluster, { recovery: row.ID })}>${row.Kind} ${row.ID}</a>`,
        Status: stateOf,
        Started: (row) => time(row.Started),
        From: (row) => row.Failed,
        To: (row) => row.Successor,
        Actions: acknowledgeButton,
      })}
      ${
        rows.length === LISTED_MAX &&
        html`<a href=${linkTo("databases", cluster, { before: rows.at(-1)?.ID })}>Older recoveries</a>`
      }
    `;
  });
}

/** @param {Recovery} recovery */
const details = (recovery) => html`
  <p>${recovery.Description}</p>
  <${Facts}
    of=${[
      ["Kind", recovery.Kind],
      ["From", recovery.Failed],
      ["To", recovery.Successor],
      ["Started", time(recovery.Started)],
      ["Took", recovery.Ended && duration(Date.parse(recovery.Ended) - Date.parse(recovery.Started))],
      ["Lost transactions", String(recovery.LostTransactions ?? "unknown")],
      ["Lost replicas", tags(recovery.LostReplicas)],
      ["Requested by", recovery.RequestedBy],
      [
        "Acknowledged",
        recovery.Acknowledgement && `${recovery.Acknowledgement.Comment} (${recovery.Acknowledgement.By})`,
      ],
    ]}
  />
  ${
    recovery.Votes.length > 0 &&
    html`
      <${Section} title="Votes">
        ${table(recovery.Votes, (row) => row.Observer, {
          Observer: (row) => row.Observer,
          Vote: (row) => html`<${Status} level=${VOTES[row.Vote] ?? "unknown"}>${row.Vote}<//>`,
          Probe: (row) => row.Text,
        })}
      <//>
    `
  }
  <${Section} title="Steps"><div class="card form">${steps(recovery)}</div><//>
`;

/** @param {{cluster: string, id: string}} props */
export function OneRecovery({ cluster, id }) {
  /** @type {Live<Recovery>} */
  const live = useLive(`failover/recovery/${id}`);
  const above = [
    ["Databases", link("databases")],
    [cluster, linkTo("databases", cluster)],
  ];
  return html`
    <${Heading} title="Recovery ${id}" above=${above} status=${live.data && stateOf(live.data)}>
      ${live.data && acknowledgeButton(live.data)}
    <//>
    ${loaded(live, details)}
  `;
}
