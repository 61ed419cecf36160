// The dialog that takes a change back. The servers make the plan.

import { call, perform } from "../lib/api.js";
import { command } from "../lib/commands.js";
import { count } from "../lib/format.js";
import { html } from "../lib/view.js";
import { Output } from "./layout.js";

const CONFLICTS = new Map([
  ["changed", "it has changed since"],
  ["locked", "a session holds it"],
  ["no-old-value", "its old value was not kept"],
  ["read-only", "it is a copy from a different datacenter"],
  ["ephemeral", "it was to go with its session, so its owner must write it again"],
  ["only-lock", "it only lost its lock, and no lock comes back"],
  ["only-copy", "it may be the only copy of a moved value whose old key doesn't come back"],
  ["in-use", "tokens or roles link to it by now"],
]);

const ACL_KINDS = ["token", "policy", "role", "binding-rule", "auth-method"];

/** @param {UndoReport} report */
const commandOf = ({ Kind }) => (ACL_KINDS.includes(Kind) ? "acl undo" : Kind ? "config undo" : "kv undo");

/** @param {UndoReport} report */
function preview({ Kind, Steps, Possible, Conflicts, Missing, ChangedCatalog }) {
  const lines = Steps.map(({ Name, Action, WasLocked, Conflict }) => {
    const name = Kind ? `${Kind}/${Name}` : Name;
    if (Conflict) return `leave ${name}: ${CONFLICTS.get(Conflict) ?? Conflict}`;
    return `${Action} ${name}${WasLocked ? ", without its lock" : ""}`;
  });
  if (Possible + Conflicts > Steps.length) lines.push("…");
  if (ChangedCatalog) lines.push("It also changed nodes, services or checks. Those stay as they are.");
  const leftOut = Conflicts + Missing;
  return html`
    <strong>${count(Possible, Kind ? "entry" : "key")}${leftOut > 0 && `; ${count(leftOut, "more", "more")} can't be taken back`}</strong>
    <${Output} text=${lines.join("\n")} />
  `;
}

/** @param {number} index
 * @param {string} text What the change was.
 * @returns {Action} */
export const undo = (index, text) => ({
  title: `Undo change ${index}`,
  text,
  verb: "Undo",
  success: "Change undone",
  async plan() {
    const path = `history/undo/${index}`;
    /** @type {UndoReport} */
    const report = await perform(call("PUT", path, { "dry-run": true }));
    if (!report.Steps.length) throw new Error("This change is already taken back.");
    const { Conflict } = report.Steps[0];
    if (!report.Possible) throw new Error(`This can't be taken back: ${CONFLICTS.get(Conflict) ?? Conflict}.`);
    const partial = report.Conflicts + report.Missing > 0 ? "true" : "";
    return {
      calls: [call("PUT", path, { partial })],
      command: command(commandOf(report), partial ? ["-partial"] : [], [String(index)]),
      preview: preview(report),
      async run([request]) {
        /** @type {UndoReport} */
        const done = await perform(request).catch((cause) => {
          throw cause.status === 409 ? new Error("Something has changed meanwhile, so nothing was undone.") : cause;
        });
        if (done.Possible !== report.Possible) {
          const outcome = `${count(done.Possible, "key was", "keys were")} taken back instead of ${report.Possible}`;
          throw new Error(`Something has changed meanwhile, so ${outcome}.`);
        }
      },
    };
  },
});
