// Since when a problem exists. Every problem gets one, from the best evidence that there is.

import { time } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { html, useState } from "../../lib/view.js";

/** Keys that nobody writes any more need no frequent look. */
const KEYS_POLL_MS = 30_000;

/** The evidence, best first. Without any, the problem is as old as this page has known it.
 * @typedef {object} Evidence
 * @property {string} [text] When it began, in words.
 * @property {string | null} [seenAt] When an agent or a host first saw it.
 * @property {string} [prefix] It follows from the keys with this prefix, so it is as old as their last change. */

/** @param {Evidence} props */
export function Since({ text, seenAt, prefix }) {
  const [shownAt] = useState(Date.now);
  const query = { kind: "key", prefix: prefix ?? "", limit: 1 };
  /** @type {Live<Timeline>} */
  const changes = useLive(prefix ? "history/timeline" : "", query, { everyMs: KEYS_POLL_MS });
  const seen = seenAt ?? changes.data?.Events[0]?.Time ?? shownAt;
  return html`<span class="muted since">${text || `seen since ${time(seen)}`}</span>`;
}
