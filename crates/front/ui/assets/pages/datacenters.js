// The federation as the datacenter in view sees it, and one service across all of it.

import { byName, count, duration, number } from "../lib/format.js";
import { WORST_FIRST, levelOfChecks } from "../lib/health.js";
import { useLive, useSettled } from "../lib/live.js";
import { link, linkTo, parameter, setParameters } from "../lib/router.js";
import { html } from "../lib/view.js";
import { outage } from "../parts/connection.js";
import { Input } from "../parts/field.js";
import { Status } from "../parts/icon.js";
import { Heading, Notice, Section } from "../parts/layout.js";
import { Message, loaded } from "../parts/states.js";
import { table } from "../parts/table.js";
import { tree } from "../parts/tree.js";

/** @param {Datacenter} datacenter
 * @returns {Level} */
export const levelOfLink = ({ Link }) =>
  Link === "up" || (Link === "local" && !outage.value) ? "passing" : Link === "connecting" ? "warning" : "critical";

/** @param {Replication} copy */
export const nameOfCopy = ({ Kind, Prefix }) =>
  Kind === "acls" ? "ACLs" : Kind === "config-entries" ? "config entries" : `keys in ${Prefix}`;

/** @param {Federation} federation */
function links({ Datacenters, Primary, Successor }) {
  const card = (/** @type {Datacenter} */ it) => html`
    <div class="card vertex ${levelOfLink(it)}">
      <div class="line">
        <a href=${link("", {}, it.Name)}>${it.Name}</a>
        ${it.Name === Primary && html`<span class="tag accent">primary</span>`}
        ${it.Name === Successor && html`<span class="tag">next primary</span>`}
        <${Status} level=${levelOfLink(it)}>${it.Link}<//>
      </div>
      <p class="muted">
        ${count(it.Servers, "server")}${it.RoundTripMs > 0 && ` · round trip ${duration(it.RoundTripMs)}`}
      </p>
      ${it.Error && html`<p>${it.Error}</p>`}
    </div>
  `;
  const local = Datacenters.find((it) => it.Link === "local");
  const sorted = Datacenters.toSorted((a, b) => byName(a.Name, b.Name));
  return tree(
    sorted,
    (it) => (it === local ? null : local?.Name),
    card,
    (it) => it.Link === "down",
  );
}

/** @param {Federation} federation */
function replication({ Datacenters }) {
  const rows = Datacenters.flatMap(({ Name, Replication }) => (Replication ?? []).map((copy) => ({ ...copy, Name })));
  const silent = Datacenters.filter((it) => !it.Replication).map((it) => it.Name);
  return html`
    <${Section} title="Replication">
      ${silent.length > 0 && html`<${Notice} level="warning">No report from ${silent.join(", ")}.<//>`}
      ${!silent.length && !rows.length && html`<p class="muted">Nothing is replicated.</p>`}
      ${
        rows.length > 0 &&
        table(rows, (row) => `${row.Name} ${nameOfCopy(row)}`, {
          Datacenter: (row) => row.Name,
          Copies: nameOfCopy,
          From: (row) => row.Source,
          Lag: (row) => duration(row.LagSeconds * 1000),
          Status: ({ Error }) =>
            html`<${Status} level=${Error ? "critical" : "passing"}>${Error ? "failing" : "running"}<//> ${Error}`,
        })
      }
    <//>
  `;
}

/** @param {{name: string}} props */
function Everywhere({ name }) {
  /** @type {Live<Instance[]>} */
  const live = useLive(`health/service/${name}`, { dc: "*" }, { blocking: true });
  const missing = live.headers?.get("X-Quorate-Missing-Datacenters");
  const counts = (/** @type {Instance[]} */ instances) => {
    const byLevel = Map.groupBy(instances, (it) => levelOfChecks(it.Checks));
    return WORST_FIRST.map(
      (level) => byLevel.has(level) && html`<${Status} level=${level}>${byLevel.get(level)?.length} ${level}<//>`,
    );
  };
  return loaded(
    live,
    (all) => html`
      ${missing && html`<${Notice} level="warning">No answer from ${missing}.<//>`}
      ${table(
        [...Map.groupBy(all, (it) => it.Node.Datacenter)],
        ([datacenter]) => datacenter,
        {
          Datacenter: ([datacenter]) => html`<a href=${linkTo("services", name, {}, datacenter)}>${datacenter}</a>`,
          Instances: ([, instances]) => number(instances.length),
          Health: ([, instances]) => html`<span class="tags">${counts(instances)}</span>`,
        },
        "service-page",
      )}
    `,
  );
}

export function Datacenters() {
  outage.use();
  /** @type {Live<Federation>} */
  const live = useLive("operator/datacenters");
  const name = useSettled(parameter("service"));
  const alone = html`
    <${Message} icon="datacenters" title="This is the only datacenter" command="quorate join -wan ADDRESS">
      Join a server of a different datacenter to form a federation.
    <//>
  `;
  return html`
    <${Heading} title="Datacenters" />
    ${loaded(live, (it) => (it.Datacenters.length > 1 ? [links(it), replication(it)] : alone))}
    <${Section} title="One service in all datacenters">
      <div class="toolbar">
        <${Input}
          field=${{ label: "Service", example: "Name of a service" }}
          value=${parameter("service")}
          set=${(service) => setParameters({ service })}
        />
      </div>
      ${name && html`<${Everywhere} name=${name} />`}
    <//>
  `;
}
