// All services, one service, and one instance.

import { command } from "../../lib/commands.js";
import { address, number, plain, shorten } from "../../lib/format.js";
import { levelOfChecks, rateServices, useFailingChecks, worstFirst } from "../../lib/health.js";
import { useHealthHistory } from "../../lib/history.js";
import { useLive } from "../../lib/live.js";
import { link, linkTo, parameter, route, routeName } from "../../lib/router.js";
import { settings } from "../../lib/settings.js";
import { html, useMemo } from "../../lib/view.js";
import { HealthStrip } from "../../parts/charts.js";
import { Status } from "../../parts/icon.js";
import { Copyable, Facts, Heading, code, metaTags, tags } from "../../parts/layout.js";
import { Empty, both, loaded } from "../../parts/states.js";
import { Filters, matching, table } from "../../parts/table.js";
import { ServiceConnect, connectFacts, marksOf, upstreams } from "../connect/service.js";
import { actionsFor } from "./actions.js";
import { Checks } from "./checks.js";
import { RecentHealth } from "./recent.js";

export function Services() {
  const name = routeName();
  // Consul's address of an instance is services/NAME/instances/NODE/ID.
  const [, , node = parameter("node"), id = parameter("id")] = route.value.rest;
  if (name && node) return html`<${OneInstance} name=${name} nodeName=${node} id=${id} />`;
  return name ? html`<${OneService} name=${name} />` : html`<${AllServices} />`;
}

/** @param {ServiceSummary} service */
function checksMeter({ ChecksPassing: passing, ChecksWarning: warning, ChecksCritical: critical }) {
  const total = passing + warning + critical;
  if (!total) return html`<span class="muted">none</span>`;
  const parts = Object.entries({ passing, warning, critical }).filter(([, share]) => share);
  return html`
    <span class="line">
      <span class="meter">
        ${parts.map(([level, share]) => html`<i class=${level} style=${{ flexGrow: share }} />`)}
      </span>
      ${number(passing)} of ${number(total)} pass
    </span>
  `;
}

function AllServices() {
  const services = useLive("internal/ui/services", {}, { blocking: true });
  const failing = useFailingChecks();
  const rows = useMemo(() => rateServices(services.data ?? [], failing.data ?? []), [services.data, failing.data]);
  const timeline = useHealthHistory().data;
  const strip = (/** @type {ServiceSummary} */ { Name, Nodes }) => {
    const hosts = new Set(Nodes);
    const affects = (/** @type {string} */ service, /** @type {string} */ node) =>
      service ? service === Name : hosts.has(node);
    const events = timeline?.Events.filter((it) => affects(it.Service, it.Node));
    const checks = failing.data?.filter((it) => affects(it.ServiceName, it.Node));
    return html`<${HealthStrip} timeline=${timeline} events=${events} failing=${checks} />`;
  };
  const list = () => html`
    <${Filters} label="Search names and tags" rows=${rows} />
    ${table(
      matching(rows, (row) => [row.name, row.Tags, marksOf(row)]),
      (row) => row.name,
      {
        Service: (row) => html`
          <span class="line">
            <a href=${linkTo("services", row.name)}>${row.name}</a>
            ${marksOf(row).map((mark) => html`<span class="tag accent">${mark}</span>`)}
          </span>
        `,
        Status: (row) => html`<${Status} level=${row.level} />`,
        Instances: (row) => number(row.InstanceCount),
        Checks: checksMeter,
        ...(timeline && { "Last hour": strip }),
        Tags: (row) => tags(row.Tags, 4),
      },
    )}
  `;
  const empty = html`
    <${Empty} icon="services" title="No services" command="quorate services register -name=web -port=8080">
      A service appears here as soon as it is registered.
    <//>
  `;
  return html`
    <${Heading} title="Services" />
    ${loaded(both(services, failing), () => (rows.length ? list() : empty))}
  `;
}

/** A hook: who is in DNS. An old answer is not kept, since it would contradict the checks beside it.
 * @param {string} name
 * @returns {Live<DnsExplanation>} */
function useDns(name) {
  const live = useLive(`explain/dns/${name}`);
  return live.error ? { error: live.error } : live;
}

/** @param {DnsExplanation | undefined} dns
 * @param {{node: string, name: string, level: Level}} instance */
function dnsVerdict(dns, { node, name, level }) {
  const reasons = dns?.Excluded.find((it) => it.Node === node && it.ServiceID === name)?.Reasons;
  if (reasons) return html`<strong>No.</strong> ${reasons.join(" ")}`;
  return dns && (level === "passing" || level === "warning") ? "Yes" : "Unknown";
}

/** @param {string} name */
function dashboardLink(name) {
  const values = new Map([
    ["Service.Name", name],
    ["Datacenter", route.value.datacenter],
  ]);
  const template = settings.DashboardURLTemplates?.service ?? "";
  const href = template.replace(/{{\s*([\w.]+)\s*}}/g, (_, field) => encodeURIComponent(values.get(field) ?? ""));
  return /^https?:/i.test(href) && html`<a class="button" href=${href} target="_blank" rel="noreferrer">Dashboard</a>`;
}

/** @param {Instance} instance */
function instanceRow({ Node, Service, Checks }) {
  const output = Checks.find((check) => check.Status !== "passing" && check.Output)?.Output ?? "";
  const at = address(Service.Address || Node.Address, Service.Port);
  return { name: Service.ID, node: Node.Node, level: levelOfChecks(Checks), at, output, tags: Service.Tags };
}

/** @param {{name: string}} props */
function OneService({ name }) {
  /** @type {Live<Instance[]>} */
  const instances = useLive(`health/service/${name}`, {}, { blocking: true, changes: { service: name } });
  const { data: dns, error } = useDns(name);
  const rows = useMemo(() => worstFirst((instances.data ?? []).map(instanceRow)), [instances.data]);
  const list = () => html`
    <${Facts}
      of=${[
        ["DNS name", dns ? code(dns.Name) : "…"],
        ["Instances in DNS", dns && `${number(dns.Included)} of ${number(rows.length)}`],
        ...connectFacts((instances.data ?? []).map((it) => it.Service)),
        ["Note", error?.message ?? dns?.Notes.join(" ")],
      ]}
    />
    <${Filters} label="Search instances" rows=${rows} />
    ${table(
      matching(rows, (row) => [row.name, row.node, row.at, row.tags]),
      (row) => `${row.node}\n${row.name}`,
      {
        Instance: (row) => html`<a href=${linkTo("services", name, { node: row.node, id: row.name })}>${row.name}</a>`,
        Status: (row) => html`<${Status} level=${row.level} />`,
        Node: (row) => html`<a href=${linkTo("nodes", row.node)}>${row.node}</a>`,
        Address: (row) => code(row.at),
        Tags: (row) => tags(row.tags, 4),
        "In DNS": (row) => html`
          <div>
            ${dnsVerdict(dns, row)}
            <p class="muted">${row.output && `Output: ${shorten(plain(row.output), 120)}`}</p>
          </div>
        `,
      },
    )}
    <${RecentHealth} service=${name} checks=${(instances.data ?? []).flatMap((it) => it.Checks)} />
    <${Copyable} text=${command("explain dns", [], [name])} />
  `;
  const empty = html`<${Empty} icon="services" title="No instances">Nothing is registered under this name here.<//>`;
  return html`
    <${Heading} title=${name} above=${[["Services", link("services")]]}>
      ${dashboardLink(name)}
      <a class="button" href=${link("datacenters", { service: name })}>In all datacenters</a>
    <//>
    ${loaded(instances, () => (rows.length ? list() : empty))}
    <${ServiceConnect} name=${name} />
  `;
}

/** @param {{name: string, nodeName: string, id: string}} props */
function OneInstance({ name, nodeName, id }) {
  /** @type {Live<NodeDetail | null>} */
  const live = useLive(`internal/ui/node/${nodeName}`, {}, { blocking: true, missing: null });
  const dns = useDns(name);
  const node = live.data;
  const service = node?.Services?.find((it) => it.ID === id);
  const above = [
    ["Services", link("services")],
    [name, linkTo("services", name)],
  ];
  if (!node || !service) {
    const gone = html`<${Empty} icon="services" title="No such instance">It is not registered on ${nodeName}.<//>`;
    return html`
      <${Heading} title=${id} above=${above} />
      ${loaded(live, () => gone)}
    `;
  }
  const checks = (node.Checks ?? []).filter((check) => !check.ServiceID || check.ServiceID === id);
  return html`
    <${Heading}
      title=${id}
      above=${above}
      status=${html`<${Status} level=${levelOfChecks(checks)} />`}
    >
      ${actionsFor(node, service)}
    <//>
    ${loaded(
      live,
      () => html`
        <${Facts}
          of=${[
            ["Node", html`<a href=${linkTo("nodes", node.Node)}>${node.Node}</a>`],
            ["Address", code(address(service.Address || node.Address, service.Port))],
            ["In DNS", dnsVerdict(dns.data, { node: node.Node, name: id, level: levelOfChecks(checks) })],
            ...connectFacts([service]),
            ["Tags", tags(service.Tags)],
            ["Metadata", metaTags(service.Meta)],
          ]}
        />
        <${Checks} checks=${checks} />
        ${upstreams([service])}
      `,
    )}
  `;
}
