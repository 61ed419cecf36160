// The recent past of health checks: what their status was, and since when it is what it is.

import { duration, time } from "./format.js";
import { levelOfCheck, worst } from "./health.js";
import { useLive } from "./live.js";

/** The past changes slowly, and each answer costs a server a look through its history. */
export const HISTORY_POLL_MS = 2000;
/** The most that the route gives. */
const EVENTS_MAX = 1000;

/** A hook: the last changes of checks.
 * @param {Query} filter
 * @returns {Live<Timeline>} */
export const useHealthHistory = (filter = {}) =>
  useLive("history/timeline", { kind: "health,member", limit: EVENTS_MAX, ...filter }, { everyMs: HISTORY_POLL_MS });

/** From when on an answer has all events.
 * @param {Timeline} timeline */
export const knownSince = ({ Events, Next, Horizon }) => Date.parse((Next && Events.at(-1)?.Time) || Horizon.Time);

/** @param {string} node
 * @param {string} id */
const checkKey = (node, id) => `${node}\n${id}`;

/** A function that says since when some checks have been as they are: the earliest of their last changes.
 * @param {Timeline | undefined} timeline
 * @returns {(checks: {Node: string, CheckID: string, Status: string}[]) => string} */
export function sinceWhen(timeline) {
  const byCheck = Map.groupBy(timeline?.Events ?? [], (event) => checkKey(event.Node, event.Name));
  return (checks) => {
    if (!timeline || !checks.length) return "";
    const changes = checks.map((check) => byCheck.get(checkKey(check.Node, check.CheckID))?.[0]);
    // The history is polled, so it may not have the last change yet.
    if (changes.some((change, at) => change && change.To !== checks[at].Status)) return "";
    const known = changes.flatMap((change) => change ?? []);
    if (known.length < changes.length)
      return `since before ${time(Math.min(knownSince(timeline), ...known.map((it) => Date.parse(it.Time))))}`;
    const first = known.reduce((one, other) => (one.Index < other.Index ? one : other));
    const flaps = first.Count > 1 ? `, after ${first.Count} changes in ${lengthOfRun(first)}` : "";
    return `since ${time(first.Time)}${flaps}`;
  };
}

/** @param {TimelineEvent} event */
export const lengthOfRun = ({ Time, FirstTime }) => duration(Date.parse(Time) - Date.parse(FirstTime));

/** @typedef {{level: Level, from: number, to: number}} Period */

/** The periods in which checks were not passing. One that flapped counts as a warning throughout.
 * @param {TimelineEvent[]} events Newest first.
 * @param {Check[]} failing Those that are not passing now.
 * @returns {Period[]} */
export function troubledPeriods(events, failing) {
  const ofChecks = events.filter((event) => event.From || event.To);
  const byCheck = Map.groupBy(ofChecks, (event) => checkKey(event.Node, event.Name));
  /** @type {Period[]} */
  const periods = failing
    .filter((check) => !byCheck.has(checkKey(check.Node, check.CheckID)))
    .map((check) => ({ level: levelOfCheck(check), from: 0, to: Infinity }));
  for (const changes of byCheck.values()) {
    const add = (/** @type {string} */ Status, /** @type {number} */ from, /** @type {number} */ to) =>
      Status && periods.push({ level: levelOfCheck({ CheckID: changes[0].Name, Status }), from, to });
    let to = Infinity;
    for (const change of changes) {
      const [first, last] = [Date.parse(change.FirstTime), Date.parse(change.Time)];
      add(change.To, last, to);
      if (change.Count > 1) add("warning", first, last);
      to = first;
    }
    const oldest = changes[changes.length - 1];
    if (oldest.Thinned) periods.push({ level: "unknown", from: 0, to });
    else add(oldest.From, 0, to);
  }
  return periods.filter((period) => period.level !== "passing");
}

/** The worst level between two times.
 * @param {Period[]} periods
 * @param {number} from
 * @param {number} to */
export const levelBetween = (periods, from, to) =>
  worst(periods.filter((period) => period.from < to && period.to >= from).map((period) => period.level));
