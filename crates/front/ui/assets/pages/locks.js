// Who holds which key, by which session, and what keeps that session alive.

import { call, perform } from "../lib/api.js";
import { duration } from "../lib/format.js";
import { levelOfCheck, useFailingChecks } from "../lib/health.js";
import { useLive } from "../lib/live.js";
import { linkTo, linkToKey } from "../lib/router.js";
import { html } from "../lib/view.js";
import { offer } from "../parts/action.js";
import { Status } from "../parts/icon.js";
import { Facts, Heading } from "../parts/layout.js";
import { Empty, both, loaded } from "../parts/states.js";
import { Search, matching, paged } from "../parts/table.js";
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

/** The checks whose failure ends a session.
 * @param {Session} session
 * @param {Check[] | undefined} failing */
function checksOf({ Node, NodeChecks, ServiceChecks }, failing) {
  return [...(NodeChecks ?? []), ...(ServiceChecks ?? []).map((check) => check.ID)].map((id) => {
    const check = failing?.find((it) => it.Node === Node && it.CheckID === id);
    const level = check ? levelOfCheck(check) : failing ? "passing" : "unknown";
    return html`<${Status} level=${level}>${id} ${check?.Status}<//>`;
  });
}

/** The session is missing if the token may read only the key.
 * @param {HeldKey & {session?: Session}} row
 * @param {Check[] | undefined} failing */
const item = ({ session, ...lock }, failing) => html`
  <li key=${lock.Key + lock.Session}>
    <div class="line">
      ${lock.Key ? html`<a href=${linkToKey(lock.Key)}>${lock.Key}</a>` : html`<strong>No key</strong>`}
      <div class="actions">
        ${lock.Key && offer("Release", ["key", lock.Key], () => release(lock), "danger")}
        ${session && offer("End session", ["session", session.Node], () => destroy(session), "danger")}
      </div>
    </div>
    <${Facts} of=${[
      ["Holder", session && html`<a href=${linkTo("nodes", session.Node)}>${session.Node}</a>`],
      ["Session", html`${session?.Name} <code class="muted">${lock.Session}</code>`],
      ["TTL", session && (session.TTL || "none")],
      ["Checks", session && html`<span class="tags">${checksOf(session, failing)}</span>`],
    ]} />
  </li>
`;

export function Locks() {
  /** @type {Live<HeldKey[]>} */
  const locks = useLive("search/locks");
  /** @type {Live<Session[]>} */
  const sessions = useLive("session/list", {}, { blocking: true });
  const failing = useFailingChecks().data;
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
  const list = paged(rows, (shown) => html`<ul class="card list">${shown.map((row) => item(row, failing))}</ul>`);
  const empty = html`
    <${Empty} icon="locks" title="No locks found" command="quorate lock jobs/nightly 'sleep 60'">
      A lock is a key that a session holds.
    <//>
  `;
  return html`
    <${Heading} title="Locks" />
    <div class="toolbar"><${Search} label="Search keys, sessions and nodes" /></div>
    ${loaded(both(locks, sessions), () => (rows.length ? list : empty))}
  `;
}
