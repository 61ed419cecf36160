// How checks add up to a status, and the order in which statuses are listed.

import { byName } from "./format.js";
import { useLive } from "./live.js";

/** @type {Level[]} */
export const WORST_FIRST = ["critical", "warning", "maintenance", "passing", "unknown"];

/** @param {{CheckID: string, Status: string}} check
 * @returns {Level} */
export function levelOfCheck({ CheckID, Status }) {
  if (/^_(node|service|operator)_maintenance(:|$)/.test(CheckID)) return "maintenance";
  return WORST_FIRST.find((level) => level === Status) ?? "warning";
}

/** Maintenance comes first here: checks are expected to fail during it.
 * @param {Check[]} checks */
export function levelOfChecks(checks) {
  const levels = checks.map(levelOfCheck);
  return levels.includes("maintenance") ? "maintenance" : worst(levels);
}

/** @param {Level[]} levels */
export const worst = (levels) => WORST_FIRST.find((level) => levels.includes(level)) ?? "passing";

/** @template {{level: Level, name: string}} T
 * @param {T[]} rows */
export const worstFirst = (rows) =>
  rows.sort((a, b) => WORST_FIRST.indexOf(a.level) - WORST_FIRST.indexOf(b.level) || byName(a.name, b.name));

/** A hook: the checks that are not passing. In a large cluster, these are far fewer than all.
 * @returns {Live<Check[]>} */
export const useFailingChecks = () =>
  useLive("health/state/any", { filter: 'Status != "passing"' }, { blocking: true });

/** Services with their status, worst first.
 * @param {ServiceSummary[]} services
 * @param {Check[]} failing */
export function rateServices(services, failing) {
  const byService = Map.groupBy(failing, (check) => check.ServiceName);
  const byNode = Map.groupBy(byService.get("") ?? [], (check) => check.Node);
  const rate = (/** @type {ServiceSummary} */ service) => {
    const instances = Map.groupBy(byService.get(service.Name) ?? [], (check) => `${check.Node}\n${check.ServiceID}`);
    const levels = [
      ...[...instances.values()].map((checks) => levelOfChecks([...checks, ...(byNode.get(checks[0].Node) ?? [])])),
      ...(service.Nodes ?? []).map((node) => levelOfChecks(byNode.get(node) ?? [])),
    ];
    return { ...service, name: service.Name, level: worst(levels) };
  };
  return worstFirst(services.map(rate));
}

/** The round trip between two nodes in milliseconds, estimated as `quorate rtt` does.
 * @param {Coordinate} a
 * @param {Coordinate} b */
export function roundTripMs(a, b) {
  const distance = Math.hypot(...a.Vec.map((value, at) => value - b.Vec[at])) + a.Height + b.Height;
  const adjusted = distance + a.Adjustment + b.Adjustment;
  return 1000 * (adjusted > 0 ? adjusted : distance);
}
