// Who holds which key, by which session, and what keeps that session alive.

import { call, perform } from "../lib/api.js";
import { duration } from "../lib/format.js";
import { levelOfCheck, useFailingChecks } from "../lib/health.js";
import { useLive } from "../lib/live.js";
import { linkTo, linkToKey } from "../lib/router.js";
import { html } from "../lib/view.js";
import { offer } from "../parts/action.js";
import { Status } from "../parts/icon.js";
import { Heading, Section } from "../parts/layout.js";
import { Empty, both, loaded } from "../parts/states.js";
import { Search, matching, table } from "../parts/table.js";
import { transaction } from "./keys/requests.js";

/** @typedef {{Key: string, Session: string}} HeldKey */

/** @param {HeldKey} lock
 * @returns {Action} */
const release = ({ Key, Session }) => ({
  title: `Release ${Key}`,
  text: "Others can take the lock at once, perhaps before the holder notices. The value and the session stay.",
  verb: "Release",
  success: "Lock released",
  isDestructive: true,
  async plan() {
    // Unlocking writes the value and the flags too.
    const { Value, Flags, ModifyIndex } = (await perform(transaction([{ Verb: "get", Key }]))).Results[0].KV;
    const unchanged = { Verb: "check-index", Key, Index: ModifyIndex };
    return { calls: [transaction([unchanged, { Verb: "unlock", Key, Session, Value, Flags }])] };
  },
});

/** @param {Session} session
 * @returns {Action} */
const destroy = ({ ID, Name, Behavior, LockDelay }) => ({
  title: `End session ${Name || ID}`,
  text: `All keys that it holds are ${Behavior}d, and can't be locked for ${duration(LockDelay / 1e6)}.`,
  verb: "End session",
  success: "Session ended",
  isDestructive: true,
  plan: () => ({ calls: [call("PUT", `session/destroy/${ID}`)] }),
});

/** The columns about a session. It is missing if the token may read the key but not the session.
 * @param {Check[] | undefined} failing
 * @returns {Record<string, (row: {Session: string, session?: Session}) => View>} */
const sessionColumns = (failing) => ({
  Holder: ({ session }) => session && html`<a href=${linkTo("nodes", session.Node)}>${session.Node}</a>`,
  Session: ({ Session, session }) => html`
    <div>
      ${session?.Name}
      <p><code class="muted">${Session}</code></p>
    </div>
  `,
  TTL: ({ session }) => session && (session.TTL || "none"),
  Checks({ session }) {
    const ids = [...(session?.NodeChecks ?? []), ...(session?.ServiceChecks ?? []).map((check) => check.ID)];
    return html`
      <span class="tags">
        ${ids.map((id) => {
          const check = failing?.find((it) => it.Node === session?.Node && it.CheckID === id);
          return html`
            <${Status} level=${check ? levelOfCheck(check) : failing ? "passing" : "unknown"}>${id} ${check?.Status}<//>
          `;
        })}
      </span>
    `;
  },
});

export function Locks() {
  /** @type {Live<HeldKey[]>} */
  const locks = useLive("search/locks", {}, { blocking: true });
  /** @type {Live<Session[]>} */
  const sessions = useLive("session/list", {}, { blocking: true });
  const columns = sessionColumns(useFailingChecks().data);
  const byId = new Map(sessions.data?.map((session) => [session.ID, session]));
  const holders = new Set(locks.data?.map((lock) => lock.Session));
  const rows = matching(
    [
      ...(locks.data ?? []).map((lock) => ({ ...lock, session: byId.get(lock.Session) })),
      ...[...byId.values()]
        .filter((it) => !holders.has(it.ID))
        .map((session) => ({ Key: "", Session: session.ID, session })),
    ],
    (row) => [row.Key, row.Session, row.session?.Name, row.session?.Node],
  );
  const idle = rows.filter((row) => !row.Key);
  const Actions = (/** @type {HeldKey & {session?: Session}} */ { session, ...lock }) => html`
    <div class="actions">
      ${lock.Key && offer("Release", ["key", lock.Key], () => release(lock), "danger")}
      ${session && offer("End session", ["session", session.Node], () => destroy(session), "danger")}
    </div>
  `;
  const Key = (/** @type {HeldKey} */ row) => html`<a href=${linkToKey(row.Key)}>${row.Key}</a>`;
  const empty = html`
    <${Empty} icon="locks" title="No locks are held" command="quorate lock jobs/nightly 'sleep 60'">
      A lock is a key that a session holds.
    <//>
  `;
  return html`
    <${Heading} title="Locks" />
    <div class="toolbar"><${Search} label="Search keys, sessions and nodes" /></div>
    ${loaded(both(locks, sessions), (held) =>
      held.length
        ? table(
            rows.filter((row) => row.Key),
            (row) => row.Key,
            { Key, ...columns, Actions },
          )
        : empty,
    )}
    ${
      idle.length > 0 &&
      html`
        <${Section} title="Other sessions">
          ${table(idle, (row) => row.Session, { ...columns, Actions }, "sessions-page")}
        <//>
      `
    }
  `;
}
