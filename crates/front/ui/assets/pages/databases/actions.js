// Moving a replica, a takeover, and acknowledging a recovery. The leader plans, and runs only a confirmed plan.

import { call, perform } from "../../lib/api.js";
import { useLive } from "../../lib/live.js";
import { html } from "../../lib/view.js";
import { Status } from "../../parts/icon.js";
import { Notice } from "../../parts/layout.js";
import { loaded } from "../../parts/states.js";

/** @type {Record<string, Level>} */
const LEVELS = { running: "warning", succeeded: "passing", failed: "critical" };

/** @param {Progress} progress */
export const stateOf = ({ State }) => html`<${Status} level=${LEVELS[State] ?? "unknown"}>${State}<//>`;

/** @param {Progress} progress */
export const steps = ({ Steps, Error }) => html`
  <ol class="steps">
    ${Steps.map(
      ({ Time, Text }) => html`
        <li>
          <code class="muted" title=${Time}>
            +${((Date.parse(Time) - Date.parse(Steps[0].Time)) / 1000).toFixed(2)} s
          </code>
          <span>${Text}</span>
        </li>
      `,
    )}
  </ol>
  ${Error && html`<${Notice} level="critical">${Error}<//>`}
`;

/** @param {{id: string}} props */
function Operation({ id }) {
  /** @type {Live<Progress>} */
  const live = useLive(`failover/operation/${id}`, {}, { everyMs: 300 });
  return loaded(
    live,
    (operation) => html`
      <p role="status">${stateOf(operation)}</p>
      ${steps(operation)}
    `,
  );
}

/** @param {string} path
 * @param {Query} query
 * @returns {Promise<Plan>} */
async function planned(path, query) {
  /** @type {{ID: string, Name: string, Steps: string[], Refusal: string | null}} */
  const { ID, Name, Steps, Refusal } = await perform(call("GET", path, query));
  if (Refusal) throw new Error(Refusal);
  return {
    calls: [call("POST", path, { ...query, plan: ID })],
    preview: html`
      <strong>${Name}</strong>
      <ol>
        ${Steps.map((step) => html`<li>${step}</li>`)}
      </ol>
    `,
    result: (operation) => html`<${Operation} id=${operation.ID} />`,
  };
}

/** @param {string} server
 * @param {string[]} targets
 * @returns {Action} */
export const move = (server, targets) => ({
  title: `Move ${server}`,
  verb: "Move",
  success: "Move started",
  fields: {
    below: { label: "Replicate from", type: "one", value: targets[0], options: targets.map((it) => [it, it]) },
  },
  plan: ({ below }) => planned("failover/move", { server, below }),
});

/** @param {DatabaseCluster} cluster
 * @returns {Action} */
export function takeover({ Alias, Primary, Servers }) {
  const candidates = ["", ...Servers.map((server) => server.Name).filter((name) => name !== Primary)];
  return {
    title: `Change the primary of ${Alias}`,
    text: "The primary becomes read-only. Writes fail until its successor has caught up.",
    verb: "Take over",
    success: "Takeover started",
    isDestructive: true,
    fields: {
      successor: { label: "New primary", type: "one", options: candidates.map((it) => [it, it || "The best replica"]) },
    },
    plan: ({ successor }) => planned("failover/takeover", { cluster: Alias, successor }),
  };
}

/** @param {Recovery} recovery
 * @returns {Action} */
export const acknowledge = ({ ID }) => ({
  title: `Acknowledge recovery ${ID}`,
  text: "It then no longer blocks another recovery of this cluster.",
  verb: "Acknowledge",
  success: "Acknowledged",
  fields: { comment: { label: "Comment", example: "Disk replaced" } },
  plan: ({ comment }) => (comment ? { calls: [call("POST", `failover/acknowledge/${ID}`, { comment })] } : undefined),
});
