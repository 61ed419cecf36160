// What counts as a problem in each part, in one line with a link.

import { count, duration } from "../../lib/format.js";
import { levelOfCheck, levelOfChecks, worst } from "../../lib/health.js";
import { link, linkTo } from "../../lib/router.js";
import { findingText } from "../databases/clusters.js";
import { levelOfLink, nameOfCopy } from "../datacenters.js";
import { levelOfState } from "../grids.js";

/** @import {Evidence} from "./since.js" */
/** @typedef {{level: Level, name: string, detail: string, href: string, remedy?: string, since: Evidence}} Problem */
/** @typedef {ReturnType<typeof import("../../lib/history.js").sinceWhen>} Since */

/** The doctor's findings that begin when their server fails. */
const OF_FAILED_SERVER = ["server-unreachable", "no-failure-tolerance"];

/** @type {(level: Level, name: string, detail: string, href: string, since: Evidence) => Problem} */
const problem = (level, name, detail, href, since) => ({ level, name, detail, href, since });

/** @param {string} trouble */
export const ofOutage = (trouble) => problem("critical", trouble, "Other problems may not show.", link("servers"), {});

/** @param {Check[]} checks
 * @param {Level} level */
function reason(checks, level) {
  const check = checks.find((it) => levelOfCheck(it) === level) ?? checks[0];
  return check.Output || check.Notes || check.Name;
}

/** @param {Level} level */
const phrase = (level) => (level === "maintenance" ? "in maintenance" : level === "warning" ? "degraded" : "failing");

/** One line for each node and each service, however many checks fail.
 * @param {Check[]} failing
 * @param {ServiceSummary[]} all
 * @param {Since} since */
export function ofChecks(failing, all, since) {
  /** @type {(level: Level, name: string, checks: Check[], groups: Check[][], href: string) => Problem} */
  const ofLevel = (level, name, checks, groups, href) => {
    const text = since(groups.map((group) => group.filter((check) => levelOfCheck(check) === level)));
    return problem(level, name, reason(checks, level), href, { text });
  };
  const sizes = new Map(all.map((it) => [it.Name, it.InstanceCount]));
  const services = Map.groupBy(failing, (check) => check.ServiceName);
  const nodes = Map.groupBy(services.get("") ?? [], (check) => check.Node);
  services.delete("");
  const ofNodes = [...nodes].map(([name, checks]) => {
    const level = levelOfChecks(checks);
    return ofLevel(level, `Node ${name} is ${phrase(level)}`, checks, [checks], linkTo("nodes", name));
  });
  const ofServices = [...services].map(([name, checks]) => {
    const instances = [...Map.groupBy(checks, (check) => `${check.Node}\n${check.ServiceID}`).values()];
    const withNodes = instances.map((own) => [...own, ...(nodes.get(own[0].Node) ?? [])]);
    const level = worst(withNodes.map(levelOfChecks));
    const worstInstances = withNodes.filter((it) => levelOfChecks(it) === level);
    const share = worstInstances.length;
    const some = count(share, `instance of ${name} is`, `instances of ${name} are`);
    const affected = share === sizes.get(name) ? `Every instance of ${name} is` : some;
    return ofLevel(level, `${affected} ${phrase(level)}`, checks, worstInstances, linkTo("services", name));
  });
  return [...ofNodes, ...ofServices];
}

/** What `quorate doctor` finds, without its notes.
 * @param {Diagnosis} diagnosis
 * @param {Check[]} failing
 * @param {Since} since
 * @returns {Problem[]} */
export const ofDoctor = ({ Findings }, failing, since) =>
  Findings.flatMap(({ Code, Severity, Nodes, Message, Remedy, Since }) => {
    // A failed node has a line of its own.
    if (Severity === "note" || Code === "agent-unreachable") return [];
    const server = OF_FAILED_SERVER.includes(Code) && Nodes.length === 1 && Nodes[0];
    const text = since([failing.filter((check) => check.Node === server && check.CheckID === "serfHealth")]);
    return { ...problem(Severity, Message, "", link("servers"), { text, seenAt: Since }), remedy: Remedy };
  });

/** @param {Federation} federation */
export const ofDatacenters = ({ Datacenters, DownSince }) =>
  Datacenters.flatMap((it) => {
    const href = link("datacenters");
    const seenAt = new Map(Object.entries(DownSince)).get(it.Name);
    if (it.Link !== "local" && levelOfLink(it) !== "passing")
      return problem(levelOfLink(it), `Datacenter ${it.Name}: ${it.Link}`, it.Error, href, { seenAt });
    const failing = (it.Replication ?? []).filter((copy) => copy.Error);
    return failing.map((copy) => {
      const text = `behind for ${duration(copy.LagSeconds * 1000)}`;
      return problem("critical", `Datacenter ${it.Name} can't copy ${nameOfCopy(copy)}`, copy.Error, href, { text });
    });
  });

/** @param {Failover} failover */
export const ofDatabases = ({ Clusters, RecoveriesDisabled }) => [
  ...(RecoveriesDisabled
    ? [problem("warning", "Databases", "Automatic recoveries are disabled.", link("databases"), {})]
    : []),
  ...Clusters.flatMap(({ Alias, Findings }) =>
    Findings.map((it) => {
      const href = linkTo("databases", Alias, { recovery: it.Recovery ?? "" });
      return problem(it.Severity, `Database ${Alias}`, findingText(it), href, { seenAt: it.Since });
    }),
  ),
];

/** @param {GridSummary[]} grids */
export const ofGrids = (grids) =>
  grids
    .filter((grid) => grid.Problem)
    .map(({ Name, State, Problem, Since }) => {
      const level = worst(["warning", levelOfState(State)]);
      const since = State === "stopped" ? { prefix: `quorate-grid/${Name}/` } : { seenAt: Since };
      return problem(level, `Grid ${Name} is ${State}`, Problem, linkTo("grids", Name), since);
    });

/** @param {import("../../lib/actors.js").ActorCluster[]} clusters
 * @param {ServiceSummary[]} services */
export const ofActors = (clusters, services) =>
  clusters.flatMap(({ name, members, level }) => {
    const title = `Actor cluster ${name}`;
    const href = linkTo("actors", name);
    // When the last member dies, nobody is left to update the list. Registered members have checks for that.
    const isRegistered = services.some((service) => service.Name === name);
    if (members.length && level === "unknown" && !isRegistered)
      return problem("warning", title, "No member is reporting.", href, { prefix: `quorate-actor/${name}/` });
    return members
      .filter((it) => it.level === "critical")
      .map((it) => problem("critical", title, `${it.name}: ${it.state}`, href, {}));
  });
