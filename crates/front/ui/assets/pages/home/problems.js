// What counts as a problem in each part, in one line with a link.

import { count } from "../../lib/format.js";
import { levelOfCheck, levelOfChecks, worst } from "../../lib/health.js";
import { link, linkTo } from "../../lib/router.js";
import { findingText } from "../databases/clusters.js";
import { levelOfLink, nameOfCopy } from "../datacenters.js";
import { levelOfState } from "../grids.js";

/** @typedef {{level: Level, name: string, detail: string, href: string, remedy?: string, since?: string}} Problem */
/** @typedef {ReturnType<typeof import("../../lib/history.js").sinceWhen>} Since */

/** @type {(level: Level, name: string, detail: string, href: string) => Problem} */
const problem = (level, name, detail, href) => ({ level, name, detail, href });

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
  /** @type {(level: Level, name: string, checks: Check[], href: string) => Problem} */
  const ofLevel = (level, name, checks, href) => {
    const worstChecks = checks.filter((check) => levelOfCheck(check) === level);
    return {
      ...problem(level, name, reason(checks, level), href),
      since: since(worstChecks.length ? worstChecks : checks),
    };
  };
  const sizes = new Map(all.map((it) => [it.Name, it.InstanceCount]));
  const services = Map.groupBy(failing, (check) => check.ServiceName);
  const nodes = Map.groupBy(services.get("") ?? [], (check) => check.Node);
  services.delete("");
  const ofNodes = [...nodes].map(([name, checks]) => {
    const level = levelOfChecks(checks);
    return ofLevel(level, `Node ${name} is ${phrase(level)}`, checks, linkTo("nodes", name));
  });
  const ofServices = [...services].map(([name, checks]) => {
    const instances = [...Map.groupBy(checks, (check) => `${check.Node}\n${check.ServiceID}`).values()];
    const levels = instances.map((own) => levelOfChecks([...own, ...(nodes.get(own[0].Node) ?? [])]));
    const level = worst(levels);
    const share = levels.filter((it) => it === level).length;
    const some = count(share, `instance of ${name} is`, `instances of ${name} are`);
    const affected = share === sizes.get(name) ? `Every instance of ${name} is` : some;
    return ofLevel(level, `${affected} ${phrase(level)}`, checks, linkTo("services", name));
  });
  return [...ofNodes, ...ofServices];
}

/** What `quorate doctor` finds, without its notes.
 * @param {Diagnosis} diagnosis
 * @returns {Problem[]} */
export const ofDoctor = ({ Findings }) =>
  Findings.flatMap(({ Severity, Message, Remedy }) =>
    Severity === "note" ? [] : { ...problem(Severity, Message, "", link("servers")), remedy: Remedy },
  );

/** @param {Federation} federation */
export const ofDatacenters = ({ Datacenters }) =>
  Datacenters.flatMap((it) => {
    const href = link("datacenters");
    if (it.Link !== "local" && levelOfLink(it) !== "passing")
      return problem(levelOfLink(it), `Datacenter ${it.Name}: ${it.Link}`, it.Error, href);
    const failing = (it.Replication ?? []).filter((copy) => copy.Error);
    return failing.map((copy) =>
      problem("critical", `Datacenter ${it.Name} can't copy ${nameOfCopy(copy)}`, copy.Error, href),
    );
  });

/** @param {Failover} failover */
export const ofDatabases = ({ Clusters, RecoveriesDisabled }) => [
  ...(RecoveriesDisabled
    ? [problem("warning", "Databases", "Automatic recoveries are disabled.", link("databases"))]
    : []),
  ...Clusters.flatMap(({ Alias, Findings }) =>
    Findings.map((it) =>
      problem(
        it.Severity,
        `Database ${Alias}`,
        findingText(it),
        linkTo("databases", Alias, { recovery: it.Recovery ?? "" }),
      ),
    ),
  ),
];

/** @param {GridSummary[]} grids */
export const ofGrids = (grids) =>
  grids
    .filter((grid) => grid.Problem)
    .map(({ Name, State, Problem }) =>
      problem(worst(["warning", levelOfState(State)]), `Grid ${Name} is ${State}`, Problem, linkTo("grids", Name)),
    );

/** @param {import("../../lib/actors.js").ActorCluster[]} clusters
 * @param {ServiceSummary[]} services */
export const ofActors = (clusters, services) =>
  clusters.flatMap(({ name, members, level }) => {
    const [title, href] = [`Actor cluster ${name}`, linkTo("actors", name)];
    // When the last member dies, nobody is left to update the list. Registered members have checks for that.
    const isRegistered = services.some((service) => service.Name === name);
    if (members.length && level === "unknown" && !isRegistered)
      return problem("warning", title, "No member is reporting.", href);
    return members
      .filter((it) => it.level === "critical")
      .map((it) => problem("critical", title, `${it.name}: ${it.state}`, href));
  });
