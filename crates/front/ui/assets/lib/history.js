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

/** From when on an answer has all changes. A restore changes checks without any events.
 * @param {Timeline} timeline */
export const knownSince = ({ Events, Next, Horizon, Restored }) =>
  Math.max(Date.parse((Next && Events.at(-1)?.Time) || Horizon.Time), Restored ? Date.parse(Restored.Time) : 0);

/** Names in the catalog ignore case.
 * @param {string} node
 * @param {string} id */
const checkKey = (node, id) => `${node}\n${id}`.toLowerCase();

/** The changes of each check since the last restore, newest first.
 * @param {TimelineEvent[]} events
 * @param {Timeline} timeline */
function changesByCheck(events, { Restored }) {
  const changes = events.filter((event) => (event.From || event.To) && event.Index > (Restored?.Index ?? 0));
  return Map.groupBy(changes, (event) => checkKey(event.Node, event.Name));
}

/** A function that says since when all of some groups of checks have been failing. A group fails with its first check.
 * @param {Timeline | undefined} timeline
 * @returns {(groups: {Node: string, CheckID: string, Status: string}[][]) => string} */
export function sinceWhen(timeline) {
  if (!timeline) return () => "";
  const byCheck = changesByCheck(timeline.Events, timeline);
  const lastChange = (/** @type {{Node: string, CheckID: string}} */ check) =>
    byCheck.get(checkKey(check.Node, check.CheckID))?.[0];
  return (groups) => {
    const checks = groups.flat();
    // The history is polled, so it may not have the last change yet.
    if (!checks.length || checks.some((check) => (lastChange(check)?.To ?? check.Status) !== check.Status)) return "";
    const onsets = groups.flatMap((group) => {
      const changes = group.flatMap((check) => lastChange(check) ?? []);
      return changes.length < group.length ? [] : changes.toSorted((one, other) => one.Index - other.Index).slice(0, 1);
    });
    if (!onsets.length) return `since before ${time(knownSince(timeline))}`;
    const last = onsets.reduce((one, other) => (one.Index > other.Index ? one : other));
    const flaps = last.Count > 1 ? `, after ${last.Count} changes in ${lengthOfRun(last)}` : "";
    return `since ${time(last.Time)}${flaps}`;
  };
}

/** @param {TimelineEvent} event */
export const lengthOfRun = ({ Time, FirstTime }) => duration(Date.parse(Time) - Date.parse(FirstTime));

/** @typedef {{level: Level, from: number, to: number}} Period */

/** The periods in which checks were not passing. One that flapped counts as a warning throughout.
 * @param {TimelineEvent[]} events Newest first.
 * @param {Check[]} failing Those that are not passing now.
 * @param {Timeline} timeline Where the events are from.
 * @returns {Period[]} */
export function troubledPeriods(events, failing, timeline) {
  const byCheck = changesByCheck(events, timeline);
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
