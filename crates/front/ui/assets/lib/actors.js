// Actor clusters, from the keys that their members write. Anybody may have written those, so no field is trusted.

import { fromBase64 } from "./bytes.js";
import { worst, worstFirst } from "./health.js";
import { useLive } from "./live.js";
import { useMemo } from "./view.js";

const KEY = /^quorate-actor\/(.+)\/(view|members\/[^/]+)$/;

/** @type {Map<string, Level>} */
const LEVELS = new Map([
  ["up", "passing"],
  ["leaving", "maintenance"],
  ["no lease", "critical"],
]);

/** @param {unknown} value */
const asText = (value) => (typeof value === "string" ? value : "");
/** @param {unknown} value */
const asCount = (value) => (typeof value === "number" ? value : 0);
/** @param {unknown} value */
const asList = (value) => (Array.isArray(value) ? value.filter(Boolean) : []);
/** @param {unknown} value */
const asCounts = (value) => Object.entries(value ?? {}).map(([name, count]) => ({ name, count: asCount(count) }));

/** @param {Entry} entry */
function contentOf(entry) {
  try {
    return JSON.parse(new TextDecoder().decode(fromBase64(entry.Value))) ?? {};
  } catch {
    return {};
  }
}

/** @param {any} summary Or the member's entry in the view, if it publishes none. */
function member({ id, node, status, activations, mailboxes, dead_letters: letters }) {
  const state = asText(status).replace("_", " ") || "not reporting";
  return {
    id: asText(id),
    name: asText(node),
    state,
    level: LEVELS.get(state) ?? "unknown",
    activations: asCount(activations?.total),
    kinds: asCounts(activations?.by_kind),
    queued: asCount(mailboxes?.queued),
    longest: asCount(mailboxes?.longest),
    longestActor: asText(mailboxes?.longest_actor),
    deadLetters: asCount(letters?.total),
    reasons: asCounts(letters?.by_reason),
  };
}

/** @param {string} name
 * @param {Entry[]} entries */
function cluster(name, entries) {
  const isView = (/** @type {Entry} */ entry) => entry.Key === `quorate-actor/${name}/view`;
  const [view] = entries.filter(isView).map(contentOf);
  const known = [...asList(view?.members), ...entries.filter((it) => !isView(it) && it.Session).map(contentOf)].map(
    member,
  );
  const members = worstFirst([...new Map(known.map((it) => [it.id, it])).values()]);
  const evicted = asList(view?.evicted).map((it) => ({
    id: asText(it.id),
    name: asText(it.node),
    reason: asText(it.reason),
  }));
  const kinds = asList(view?.members).flatMap((it) => asList(it.kinds).map(asText));
  const isGrid = kinds.length > 0 && kinds.every((kind) => kind.startsWith("grid:"));
  return { name, members, evicted, isGrid, level: worst(["unknown", ...members.map((it) => it.level)]) };
}

/** @typedef {ReturnType<typeof cluster>} ActorCluster */

/** A hook: all clusters, worst first. A grid's hosts form one too, but have their own page.
 * @returns {Live<ActorCluster[]>} */
export function useActorClusters() {
  const prefix = "quorate-actor/";
  /** @type {Live<Entry[]>} */
  const live = useLive(`kv/${prefix}`, { recurse: true }, { blocking: true, missing: [], changes: { prefix } });
  const data = useMemo(() => {
    const byCluster = Map.groupBy(live.data ?? [], (entry) => KEY.exec(entry.Key)?.[1]);
    const clusters = [...byCluster].flatMap(([name, entries]) => (name ? cluster(name, entries) : []));
    return live.data && worstFirst(clusters.filter((it) => !it.isGrid));
  }, [live.data]);
  return { ...live, data };
}
