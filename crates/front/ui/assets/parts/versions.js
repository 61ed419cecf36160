// The versions of a key or a config entry, each with what it changed.

import { time } from "../lib/format.js";
import { HISTORY_POLL_MS } from "../lib/history.js";
import { useLive } from "../lib/live.js";
import { html, useState } from "../lib/view.js";
import { Diff } from "./diff.js";
import { Output, Section, code } from "./layout.js";
import { loaded } from "./states.js";

const PAGE_VERSIONS = 10;
/** The route gives no more, and one more is needed to compare with. */
const VERSIONS_MAX = 990;

const WORDS = new Map([
  ["written", "written before the history knew of it"],
  ["restored", "a snapshot was restored"],
  ["too-large", "perhaps part of a change that was too large to keep"],
  ["purged", "earlier versions were purged"],
  ["included", "no longer excluded from the history"],
]);

/** @param {{Author: string, AuthorName: string}} change */
export function by({ Author, AuthorName }) {
  if (AuthorName) return html`<span class="muted" title="Token ${Author}">by ${AuthorName}</span>`;
  const author = Author === "cluster" ? "the servers" : html`token ${code(Author)}`;
  return Author && html`<span class="muted">by ${author}</span>`;
}

/** @param {Versions} found */
function reach({ Excluded, Thinned, Horizon }) {
  if (Excluded) return "This key is under a prefix that is excluded from the history.";
  return Thinned
    ? "Older versions were dropped, because there were too many."
    : `The history reaches back to ${time(Horizon.Time)}.`;
}

/** @param {Version} version
 * @param {Version | undefined} older
 * @param {(value: string) => string} textOf */
function change({ Action, Value }, older, textOf) {
  const before = Action === "created" ? "" : older?.Value;
  if (Value === null && Action !== "deleted") return undefined;
  const after = Value ? textOf(Value) : "";
  if (typeof before !== "string") return after && html`<${Output} text=${after} />`;
  return html`<${Diff} before=${before && textOf(before)} after=${after} />`;
}

/** `textOf` gets a value in base64. `actions` gets each version, and whether it is the newest.
 * @param {{path: string, textOf: (value: string) => string, actions: (version: Version, isNewest: boolean) => View}} props */
export function VersionList({ path, textOf, actions }) {
  const [shown, setShown] = useState(PAGE_VERSIONS);
  /** @type {Live<Versions>} */
  const live = useLive(path, { limit: shown + 1 }, { everyMs: HISTORY_POLL_MS });
  const list = (/** @type {Versions} */ found) => {
    const hasMore = found.More || found.Versions.length > shown;
    const items = found.Versions.slice(0, shown).map(
      (version, at) => html`
        <li key=${version.Index}>
          <div class="line">
            <strong>${WORDS.get(version.Action) ?? version.Action}</strong>
            <span class="muted">${version.Time && `${time(version.Time)} · `}index ${version.Index}</span>
            ${by(version)}
            <div class="actions">${actions(version, at === 0)}</div>
          </div>
          ${found.ValuesShown && change(version, found.Versions[at + 1], textOf)}
        </li>
      `,
    );
    return html`
      ${items.length > 0 && html`<ul class="card list versions">${items}</ul>`}
      <p class="line muted">
        ${hasMore ? shown < VERSIONS_MAX && html`<button onClick=${() => setShown(shown + PAGE_VERSIONS)}>Older versions</button>` : reach(found)}
        ${!found.ValuesShown && " Values are shown only to those who may write them."}
      </p>
    `;
  };
  // Without a history, or after the loss of the subject's permission, the rest of the page says enough.
  if (live.error && !live.data) return undefined;
  return html`<${Section} title="Versions">${loaded(live, list)}<//>`;
}
