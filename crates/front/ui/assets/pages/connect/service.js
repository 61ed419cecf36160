// What the catalog's pages show about a service's identity: its proxies, upstreams and intentions.

import { address, count } from "../../lib/format.js";
import { levelOfChecks, worstFirst } from "../../lib/health.js";
import { useLive } from "../../lib/live.js";
import { link, linkTo } from "../../lib/router.js";
import { html } from "../../lib/view.js";
import { offer } from "../../parts/action.js";
import { Status } from "../../parts/icon.js";
import { Section, code } from "../../parts/layout.js";
import { loaded } from "../../parts/states.js";
import { table } from "../../parts/table.js";
import { create } from "./intention-actions.js";
import { intentionTable, isFrom, isTo, useIntentions } from "./intentions.js";

const PROXY = "connect-proxy";

/** @param {ServiceSummary} service */
export const marksOf = ({ Kind, ConnectNative, ConnectedWithProxy }) =>
  [Kind === PROXY ? "proxy" : Kind, ConnectNative && "native", ConnectedWithProxy && "has proxy"].filter(Boolean);

/** @param {Service[]} instances
 * @returns {[string, View][]} */
export function connectFacts(instances) {
  const native = instances.filter((it) => it.Connect?.Native).length;
  const destinations = [...new Set(instances.flatMap((it) => it.Proxy?.DestinationServiceName || []))];
  const links = destinations.map((name) => html`<a href=${linkTo("services", name)}>${name}</a>`);
  return [
    ["Connect", native && (native === instances.length ? "native" : `native in ${count(native, "instance")}`)],
    ["Proxy for", links.length && html`<span class="line">${links}</span>`],
  ];
}

/** @param {Upstream} it */
const listener = (it) =>
  it.LocalBindSocketPath || (it.LocalBindPort ? address(it.LocalBindAddress || "127.0.0.1", it.LocalBindPort) : "");

/** @param {Upstream} upstream */
function target({ DestinationType, DestinationName: name, DestinationPeer, Datacenter }) {
  if (DestinationType === "prepared_query") return `prepared query ${name}`;
  if (DestinationPeer) return `${name} of peer ${DestinationPeer}`;
  return html`<a href=${linkTo("services", name, {}, Datacenter || undefined)}>${name}</a>`;
}

/** Each upstream once, however many of these proxies have it.
 * @param {Service[]} proxies */
export function upstreams(proxies) {
  const id = (/** @type {Upstream} */ it) =>
    JSON.stringify([
      it.DestinationType || "service",
      it.DestinationName,
      it.DestinationPeer,
      it.Datacenter,
      listener(it),
    ]);
  const rows = [...new Map(proxies.flatMap((it) => it.Proxy?.Upstreams ?? []).map((it) => [id(it), it])).values()];
  /** @type {Record<string, (row: Upstream) => View>} */
  const columns = {
    Upstream: target,
    Datacenter: (row) => row.Datacenter || "this one",
    "Listens on": (row) => code(listener(row)),
  };
  return rows.length > 0 && html`<${Section} title="Upstreams">${table(rows, id, columns, "upstreams")}<//>`;
}

/** @param {Instance[]} proxies */
const proxyTable = (proxies) =>
  table(
    worstFirst(
      proxies.map((it) => ({ ...it, name: it.Service.ID, node: it.Node.Node, level: levelOfChecks(it.Checks) })),
    ),
    (row) => `${row.node}\n${row.name}`,
    {
      Proxy: ({ Service, node, name }) =>
        html`<a href=${linkTo("services", Service.Service, { node, id: name })}>${name}</a>`,
      Status: (row) => html`<${Status} level=${row.level} />`,
      Node: (row) => html`<a href=${linkTo("nodes", row.node)}>${row.node}</a>`,
      Address: ({ Node, Service }) => code(address(Service.Address || Node.Address, Service.Port)),
      "For instance": (row) => row.Service.Proxy?.DestinationServiceID,
    },
    "proxies",
  );

/** @param {{name: string}} props */
function OwnIntentions({ name }) {
  const live = useIntentions();
  const actions = html`
    <a class="button" href=${link("connect/check", { destination: name })}>Check a connection</a>
    ${offer("New intention", ["intention", name], () => create(name))}
  `;
  return html`
    <${Section} title="Intentions" actions=${live.data && actions}>
      ${loaded(live, (all) => {
        const rows = all.filter((it) => isTo(it, name) || isFrom(it, name));
        return rows.length
          ? intentionTable(rows, "intentions")
          : html`<p class="muted">None to show. Without one, the default policy decides.</p>`;
      })}
    <//>
  `;
}

/** Nothing for a service that has no proxy and is not native, because no intention protects it.
 * @param {{name: string}} props */
export function ServiceConnect({ name }) {
  /** @type {Live<Instance[]>} */
  const { data = [] } = useLive(`health/connect/${name}`);
  const proxies = data.filter((it) => it.Service.Kind === PROXY);
  return html`
    ${proxies.length > 0 && html`<${Section} title="Proxies">${proxyTable(proxies)}<//>`}
    ${upstreams(proxies.map((it) => it.Service))}
    ${data.length > 0 && html`<${OwnIntentions} name=${name} />`}
  `;
}
