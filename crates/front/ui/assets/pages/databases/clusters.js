// The MySQL and MariaDB clusters that failover watches.

import { number } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { link, linkTo, parameter, routeName } from "../../lib/router.js";
import { html } from "../../lib/view.js";
import { offer } from "../../parts/action.js";
import { Status } from "../../parts/icon.js";
import { Facts, Heading, Notice, Section, code } from "../../parts/layout.js";
import { Message, loaded } from "../../parts/states.js";
import { Filters, matching, table } from "../../parts/table.js";
import { takeover } from "./actions.js";
import { OneRecovery, Recoveries } from "./recoveries.js";
import { Topology } from "./topology.js";

export function Databases() {
  const [alias, recovery] = [routeName(), parameter("recovery")];
  if (alias && recovery) return html`<${OneRecovery} cluster=${alias} id=${recovery} />`;
  return alias ? html`<${OneCluster} alias=${alias} />` : html`<${AllClusters} />`;
}

/** @param {Finding} finding */
export const findingText = ({ Server, Text }) => (!Server || Text.includes(Server) ? Text : `${Server}: ${Text}`);

/** @param {Failover} failover */
function list({ Enabled, RecoveriesDisabled, Clusters }) {
  if (!Enabled) {
    return html`
      <${Message} icon="databases" title="Failover is off">
        Quorate can watch MySQL and MariaDB, and promote a replica when the primary dies.
        Add a ${code("failover")} block to the servers' configuration.
      <//>
    `;
  }
  if (!Clusters.length) {
    return html`
      <${Message} icon="databases" title="No databases yet" command="quorate failover discover -i HOST:3306">
        Name one server, and Quorate finds the rest of its cluster.
      <//>
    `;
  }
  const rows = Clusters.map((cluster) => ({ ...cluster, level: cluster.Status }));
  return html`
    ${RecoveriesDisabled && html`<${Notice} level="warning">Automatic recoveries are disabled.<//>`}
    <${Filters} label="Search clusters" rows=${rows} />
    ${table(
      matching(rows, (row) => [row.Alias, row.Primary]),
      (row) => row.Alias,
      {
        Cluster: (row) => html`<a href=${linkTo("databases", row.Alias)}>${row.Alias}</a>`,
        Status: (row) => html`<${Status} level=${row.level} />`,
        Primary: (row) => code(row.Primary),
        Servers: (row) => number(row.ServerCount),
        Finding: (row) => row.Findings.slice(0, 1).map(findingText),
      },
    )}
  `;
}

const AllClusters = () => html`
  <${Heading} title="Databases" />
  ${loaded(useLive("failover/clusters"), list)}
`;

/** @param {{alias: string}} props */
function OneCluster({ alias }) {
  /** @type {Live<DatabaseCluster>} */
  const live = useLive(`failover/cluster/${alias}`);
  const { data } = live;
  const recoveryLink = (/** @type {number | null} */ recovery) =>
    recovery !== null && html`<a href=${linkTo("databases", alias, { recovery })}>See recovery ${recovery}</a>`;
  return html`
    <${Heading}
      title=${alias}
      above=${[["Databases", link("databases")]]}
      status=${data && html`<${Status} level=${data.Status} />`}
    >
      ${data && offer("Take over", ["operator"], () => takeover(data))}
    <//>
    ${loaded(
      live,
      (cluster) => html`
        ${cluster.Findings.map(
          (it) => html`<${Notice} level=${it.Severity}>${findingText(it)}${recoveryLink(it.Recovery)}<//>`,
        )}
        <${Facts}
          of=${[
            ["Primary", cluster.Primary],
            ["Successor if it died now", cluster.Successor ?? cluster.NoSuccessorReason],
            ["Recovering", recoveryLink(cluster.ActiveRecovery)],
          ]}
        />
        <${Topology} cluster=${cluster} />
        <${Section} title="Recoveries"><${Recoveries} cluster=${alias} /><//>
      `,
    )}
  `;
}
