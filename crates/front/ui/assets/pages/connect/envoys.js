// The Envoys that this agent configures, those in trouble first.

import { WORST_FIRST } from "../../lib/health.js";
import { useLive } from "../../lib/live.js";
import { linkTo } from "../../lib/router.js";
import { html } from "../../lib/view.js";
import { Status } from "../../parts/icon.js";
import { Empty, loaded } from "../../parts/states.js";
import { Filters, matching, table } from "../../parts/table.js";
import { Tabs } from "./tabs.js";

const ONLY_HERE = "An Envoy is known only to the agent that it is connected to, which is the one on its host.";

/** @param {Envoy} envoy
 * @returns {{level: Level, state: string}} */
function stateOf({ Rejections, Problems, Current }) {
  if (Rejections.length) return { level: "critical", state: "rejected" };
  if (Problems.length) return { level: "warning", state: "incomplete" };
  return Current ? { level: "passing", state: "up to date" } : { level: "warning", state: "behind" };
}

/** @param {Envoy[]} envoys */
function list(envoys) {
  if (!envoys.length)
    return html`
      <${Empty} icon="connect" title="No Envoy is connected" command="quorate connect envoy -sidecar-for web">${ONLY_HERE}<//>
    `;
  const rows = envoys
    .map((envoy, place) => ({ ...envoy, ...stateOf(envoy), place }))
    .sort((a, b) => WORST_FIRST.indexOf(a.level) - WORST_FIRST.indexOf(b.level));
  return html`
    <${Filters} label="Search Envoys" rows=${rows} />
    ${table(
      matching(rows, (row) => [row.ProxyID, row.Service, row.state]),
      (row) => String(row.place),
      {
        Proxy: (row) => row.ProxyID,
        Service: (row) => row.Service && html`<a href=${linkTo("services", row.Service)}>${row.Service}</a>`,
        Configuration: (row) => html`<${Status} level=${row.level}>${row.state}<//>`,
        Why: (row) => [...row.Rejections, ...row.Problems].map((text) => html`<p>${text}</p>`),
        Version: (row) => row.Version,
      },
    )}
    <p class="muted">${ONLY_HERE}</p>
  `;
}

export const Envoys = () => html`
  <${Tabs} current="envoys" />
  ${loaded(useLive("agent/envoys"), list)}
`;
