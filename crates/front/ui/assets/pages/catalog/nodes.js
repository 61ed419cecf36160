// All nodes, and one node.

import { address, duration, shorten } from "../../lib/format.js";
import { levelOfChecks, roundTripMs, useFailingChecks, worst, worstFirst } from "../../lib/health.js";
import { useHealthHistory } from "../../lib/history.js";
import { useLive } from "../../lib/live.js";
import { link, linkTo, routeName } from "../../lib/router.js";
import { html, useMemo } from "../../lib/view.js";
import { HealthStrip } from "../../parts/charts.js";
import { Status } from "../../parts/icon.js";
import { Facts, Heading, Section, code, metaTags, tags } from "../../parts/layout.js";
import { Empty, both, loaded } from "../../parts/states.js";
import { Filters, matching, table } from "../../parts/table.js";
import { actionsFor } from "./actions.js";
import { Checks } from "./checks.js";
import { RecentHealth } from "./recent.js";

/** Servers store coordinates no more often. */
const COORDINATES_MS = 5000;

export const Nodes = () => (routeName() ? html`<${OneNode} name=${routeName()} />` : html`<${AllNodes} />`);

/** The worst of the node itself and its instances. One instance's maintenance is not the node's.
 * @param {Check[]} checks */
function levelOfNode(checks) {
  const groups = Map.groupBy(checks, (check) => check.ServiceID);
  if (levelOfChecks(groups.get("") ?? []) === "maintenance") return "maintenance";
  return worst([...groups.values()].map(levelOfChecks).filter((level) => level !== "maintenance"));
}

function AllNodes() {
  /** @type {Live<CatalogNode[]>} */
  const nodes = useLive("catalog/nodes", {}, { blocking: true });
  const failing = useFailingChecks();
  const rows = useMemo(() => {
    const byNode = Map.groupBy(failing.data ?? [], (check) => check.Node);
    const withChecks = (nodes.data ?? []).map((node) => ({
      ...node,
      name: node.Node,
      checks: byNode.get(node.Node) ?? [],
    }));
    return worstFirst(withChecks.map((node) => ({ ...node, level: levelOfNode(node.checks) })));
  }, [nodes.data, failing.data]);
  const timeline = useHealthHistory().data;
  const strip = (/** @type {{name: string, checks: Check[]}} */ { name, checks }) =>
    html`<${HealthStrip} timeline=${timeline} events=${timeline?.Events.filter((it) => it.Node === name)} failing=${checks} />`;
  const shown = matching(rows, (row) => [
    row.name,
    row.Address,
    Object.entries(row.Meta ?? {}).map((pair) => pair.join("=")),
  ]);
  const list = () => html`
    <${Filters} label="Search nodes" rows=${rows} />
    ${table(shown, (row) => row.name, {
      Node: (row) => html`<a href=${linkTo("nodes", row.name)}>${row.name}</a>`,
      Status: (row) => html`<${Status} level=${row.level} />`,
      Address: (row) => code(row.Address),
      "Not passing": (row) => shorten(row.checks.map((check) => `${check.ServiceID} ${check.Name}`).join(", "), 120),
      ...(timeline && { "Last hour": strip }),
      Metadata: (row) => metaTags(row.Meta, 3),
    })}
  `;
  const empty = html`<${Empty} icon="nodes" title="No nodes">Each agent appears here when it joins.<//>`;
  return html`
    <${Heading} title="Nodes" />
    ${loaded(both(nodes, failing), () => (rows.length ? list() : empty))}
  `;
}

/** @param {{name: string}} props */
function RoundTrips({ name }) {
  /** @type {Live<{Node: string, Coord: Coordinate}[]>} */
  const live = useLive("coordinate/nodes", {}, { everyMs: COORDINATES_MS });
  return loaded(live, (all) => {
    const own = all.find((it) => it.Node === name);
    if (!own || all.length < 2)
      return html`<p class="muted">Round trips are estimated between agents. There are none for this node yet.</p>`;
    const rows = all.filter((it) => it !== own).map((it) => ({ name: it.Node, ms: roundTripMs(own.Coord, it.Coord) }));
    rows.sort((a, b) => b.ms - a.ms);
    return table(
      rows,
      (row) => row.name,
      {
        To: (row) => html`<a href=${linkTo("nodes", row.name)}>${row.name}</a>`,
        Estimate: (row) => html`
          <span class="line">
            <meter aria-hidden="true" value=${row.ms / rows[0].ms || 0} />
            ${duration(row.ms)}
          </span>
        `,
      },
      "round-trips-page",
    );
  });
}

/** @param {NodeDetail} node */
function instances({ Node, Address, Services, Checks }) {
  const checks = Map.groupBy(Checks ?? [], (check) => check.ServiceID);
  const level = (/** @type {string} */ id) => levelOfChecks(["", id].flatMap((it) => checks.get(it) ?? []));
  const rows = worstFirst(
    (Services ?? []).map((service) => ({ ...service, name: service.ID, level: level(service.ID) })),
  );
  if (!rows.length) return html`<p class="muted">No services are registered on this node.</p>`;
  return table(rows, (row) => row.ID, {
    Instance: (row) => html`<a href=${linkTo("services", row.Service, { node: Node, id: row.ID })}>${row.ID}</a>`,
    Status: (row) => html`<${Status} level=${row.level} />`,
    Service: (row) => html`<a href=${linkTo("services", row.Service)}>${row.Service}</a>`,
    Address: (row) => code(address(row.Address || Address, row.Port)),
    Tags: (row) => tags(row.Tags, 4),
  });
}

/** @param {{name: string}} props */
function OneNode({ name }) {
  /** @type {Live<NodeDetail | null>} */
  const live = useLive(`internal/ui/node/${name}`, {}, { blocking: true, missing: null });
  const status = live.data && html`<${Status} level=${levelOfNode(live.data.Checks ?? [])} />`;
  const details = (/** @type {NodeDetail} */ node) => html`
    <${Facts}
      of=${[
        ["Address", code(node.Address)],
        ["ID", node.ID && code(node.ID)],
        ["Metadata", metaTags(node.Meta)],
        ["Sessions", html`<a href=${link("locks", { filter: name })}>Locks on this node</a>`],
      ]}
    />
    <${RecentHealth} node=${name} checks=${node.Checks ?? []} />
    <${Section} title="Instances">${instances(node)}<//>
    <${Checks} checks=${node.Checks ?? []} />
    <${Section} title="Round trips"><${RoundTrips} name=${name} /><//>
  `;
  const gone = html`<${Empty} icon="nodes" title="No such node">It is not in this datacenter's catalog.<//>`;
  return html`
    <${Heading} title=${name} above=${[["Nodes", link("nodes")]]} status=${status}>
      ${live.data && actionsFor(live.data)}
    <//>
    ${loaded(live, (node) => (node ? details(node) : gone))}
  `;
}
