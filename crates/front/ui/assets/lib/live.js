// Keeps an answer of the API current while a component shows it and the tab is visible.
//
// Reads are stale reads, so they go on without a leader. After an error the last answer stays, with its time.

import { ApiError, call, checked, isConnectOff, messageOf, parseJson, send, token } from "./api.js";
import { Mirror } from "./mirror.js";
import { route } from "./router.js";
import { useLayoutEffect, useState } from "./view.js";

/** Browsers open six connections to a host for all tabs together. Queries beyond these poll instead. */
const BLOCKING_QUERIES_MAX = 2;
/** Below the 30 s after which many proxies give up. */
const WAIT_SECONDS = 20;
/** Several windows can be visible, but only one has the focus. The others give up their connections sooner. */
const UNFOCUSED_WAIT_SECONDS = 2;
/** An agent waits 7 s for a leader, and its error says more than ours. */
const TIMEOUT_SECONDS = 12;
/** Leaves time for the request and a redraw within a second. */
const POLL_MS = 750;
/** The pause between blocking queries, so that a busy cluster doesn't freeze the page. */
const PAUSE_MS = 250;
/** Each refusal is a line in the agent's log. */
const REFUSED_RETRY_MS = 10_000;

let blockingQueries = 0;

/** Whether an answer was given without a leader.
 * @param {Live<unknown>} live */
export const isOutdated = ({ headers }) => headers?.get("X-Consul-KnownLeader") === "false";

/** When an answer was last known to be true.
 * @param {Live<unknown>} live */
export const freshAt = ({ headers, answeredAt = Date.now() }) =>
  answeredAt - Number(headers?.get("X-Consul-LastContact") ?? 0);

/**
 * @typedef {object} Options
 * @property {boolean} [blocking] Wait for changes on the server. For the large answers of a page.
 * @property {Query} [changes] The same list in /v1/changes. With `blocking`, only what changes is fetched.
 * @property {number} [everyMs] How often to poll otherwise.
 * @property {unknown} [missing] The data to assume for a 404.
 * @property {unknown} [transaction] Reads by a transaction with these operations.
 * @property {(text: string) => unknown} [parse] For users' own JSON, in which "flags" are not those of a key.
 * @property {boolean} [reportsRepeats] Redraws even for the same answer, with its new time and headers.
 */

const waitTime = () => `${document.hasFocus() ? WAIT_SECONDS : UNFOCUSED_WAIT_SECONDS}s`;

/** @param {Call} request
 * @param {string} index Empty if the request doesn't wait.
 * @param {AbortSignal} stop */
function sendInTime(request, index, stop) {
  const timeout = AbortSignal.timeout(1000 * (TIMEOUT_SECONDS + (index ? WAIT_SECONDS : 0)));
  return send(request, { signal: AbortSignal.any([stop, timeout]) });
}

/** Reports a list after each change, until it is aborted or fails. Returns the time and the headers of the last answer.
 * It uses long polls, because an open stream would never give up its connection.
 * @param {Query} list
 * @param {AbortSignal} stop
 * @param {(change: Live<any>) => void} report */
async function followChanges(list, stop, report) {
  const mirror = new Mirror();
  let last = { answeredAt: 0, headers: new Headers() };
  try {
    while (!stop.aborted) {
      const request = call("GET", "changes", { stale: true, ...list, index: mirror.eventId, wait: waitTime() });
      const response = await checked(await sendInTime(request, mirror.eventId, stop));
      const hasChanged = mirror.apply(await response.text());
      const headers = new Headers(response.headers);
      if (mirror.isFiltered) headers.set("X-Consul-Results-Filtered-By-ACLs", "true");
      if (hasChanged && !stop.aborted) report({ data: mirror.list(), headers, error: undefined });
      last = { answeredAt: Date.now(), headers };
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    }
  } catch {
    // The servers may be older, or Consul's. The list's own route takes over, and reports any error that lasts.
  }
  return last;
}

/** Reports each new answer or error until it is aborted.
 * @param {string} path
 * @param {Query} query
 * @param {Options} options
 * @param {AbortSignal} stop
 * @param {(change: Live<any>) => void} report */
async function follow(
  path,
  query,
  { blocking, changes, everyMs = POLL_MS, missing, transaction, reportsRepeats, parse = parseJson },
  stop,
  report,
) {
  const blocks = blocking && blockingQueries < BLOCKING_QUERIES_MAX;
  if (blocks) {
    blockingQueries += 1;
    stop.addEventListener("abort", () => (blockingQueries -= 1));
  }
  let [index, last, answeredAt, headers] = ["", "", 0, new Headers()];
  if (blocks && changes) ({ answeredAt, headers } = await followChanges(changes, stop, report));
  while (!stop.aborted) {
    const askedAt = Date.now();
    let pauseMs;
    try {
      const wait = index && waitTime();
      const request = call(transaction ? "PUT" : "GET", path, { stale: true, ...query, index, wait }, transaction);
      const response = await sendInTime(request, index, stop);
      const isMissing = response.status === (transaction ? 409 : 404) && missing !== undefined;
      const text = await (isMissing ? response : await checked(response)).text();
      headers = response.headers;
      const answer = `${headers.get("X-Quorate-Missing-Datacenters")} ${isOutdated({ headers })} ${text}`;
      if (stop.aborted) return;
      if (answer !== last || reportsRepeats)
        report({ data: isMissing ? missing : parse(text), headers, error: undefined });
      [index, last, answeredAt] = [(blocks && headers.get("X-Consul-Index")) || "", answer, Date.now()];
      // A costly answer is polled less often.
      pauseMs = index ? PAUSE_MS : Math.max(everyMs, 2 * (answeredAt - askedAt));
    } catch (cause) {
      if (stop.aborted) return;
      const error = cause instanceof ApiError ? cause : new ApiError(0, messageOf(cause));
      const isGone = [401, 403, 404].includes(error.status) || isConnectOff(error);
      report(isGone ? { error, data: undefined } : { error, ...(answeredAt ? { answeredAt, headers } : {}) });
      [index, last, pauseMs] = ["", "", error.status === 403 || isConnectOff(error) ? REFUSED_RETRY_MS : POLL_MS];
    }
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

/** A hook: the current answer of a route.
 * @param {string} path Empty to ask nothing.
 * @param {Query} query
 * @param {Options} options
 * @returns {Live<any>} */
export function useLive(path, query = {}, options = {}) {
  const id = JSON.stringify([path, query, options.transaction, route.value.datacenter, token.value]);
  const [state, setState] = useState(/** @type {Live<any> & {id?: string}} */ ({}));
  useLayoutEffect(() => {
    let running = new AbortController();
    const restart = () => {
      running.abort();
      running = new AbortController();
      if (!path || document.hidden) return;
      follow(path, query, options, running.signal, (change) => {
        const time = change.error ? {} : { answeredAt: Date.now() };
        setState((old) => ({ ...(old.id === id ? old : {}), ...change, ...time, id }));
      });
    };
    restart();
    document.addEventListener("visibilitychange", restart);
    return () => {
      running.abort();
      document.removeEventListener("visibilitychange", restart);
    };
  }, [id]);
  return state.id === id ? state : {};
}

/** A hook: the value, once it has stopped changing. For what is typed.
 * @template T
 * @param {T} value */
export function useSettled(value) {
  const [settled, settle] = useState(value);
  useLayoutEffect(() => {
    const timer = setTimeout(() => settle(value), 150);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}
