// Creating, editing and deleting an intention.
//
// A change rewrites one source of the destination's config entry, and keeps every field that the form doesn't show.
// Intentions with IDs go through the older routes instead: writing their entry would drop the IDs, which Terraform holds.

import { call, perform } from "../../lib/api.js";
import { html } from "../../lib/view.js";
import { Notice } from "../../parts/layout.js";
import { INTENTIONS } from "./kinds.js";
import { CONFLICT, contentOf, planDelete, planWrite, readEntry } from "./requests.js";

/** @type {Field} */
const ACTION = {
  label: "Action",
  type: "one",
  value: "allow",
  options: [
    ["allow", "Allow"],
    ["deny", "Deny"],
  ],
};

/** @param {Intention} intention */
const pairOf = ({ SourceName, DestinationName }) => `${SourceName} → ${DestinationName}`;

/** @param {ConfigEntry | null} entry
 * @param {Pick<Intention, "SourceName" | "SourcePeer" | "SourceSamenessGroup">} intention */
const findSource = (entry, { SourceName, SourcePeer, SourceSamenessGroup }) =>
  entry?.Sources?.find(
    (it) => it.Name === SourceName && it.Peer === SourcePeer && it.SamenessGroup === SourceSamenessGroup,
  );

/** @param {Intention | IntentionSource} it */
const summary = (it) => JSON.stringify([it.Action || "", it.Description || "", it.Permissions ?? []]);

/** An intention's entry and its source in there. Throws if that is no longer what the user has seen.
 * @param {Intention} intention */
async function locate(intention) {
  const entry = await readEntry(INTENTIONS, intention.DestinationName);
  const source = findSource(entry, intention);
  if (!entry || !source || summary(source) !== summary(intention))
    throw new Error(`${CONFLICT} Cancel to see the change.`);
  return { entry, source, sources: entry.Sources ?? [] };
}

/** These routes have no check-and-set, so this looks once more just before it writes.
 * @param {string} method
 * @param {Intention} intention
 * @param {object} [body]
 * @returns {Plan} */
const planById = (method, intention, body) => ({
  calls: [call(method, `connect/intentions/${intention.ID}`, {}, body)],
  run: ([request]) => locate(intention).then(() => perform(request)),
});

/** @param {string} source
 * @param {string} destination
 * @param {string} action */
const warnOfWildcards = (source, destination, action) =>
  source === "*" &&
  destination === "*" &&
  html`<${Notice} level="warning">This will ${action} every connection that no other intention covers.<//>`;

/** @returns {Action} */
export const create = (destination = "") => ({
  title: "New intention",
  text: "It decides whether the source may open connections to the destination.",
  verb: "Create",
  success: "Intention created",
  fields: {
    from: { label: "Source", example: "A service, or * for all" },
    to: { label: "Destination", example: "A service, or * for all", value: destination },
    Action: ACTION,
    Description: { label: "Description" },
  },
  async plan({ from, to, ...fields }) {
    const [SourceName, DestinationName] = [from.trim(), to.trim()];
    if (!SourceName || !DestinationName) return undefined;
    const entry = await readEntry(INTENTIONS, DestinationName);
    if (findSource(entry, { SourceName })) throw new Error("This intention exists already. Edit it instead.");
    const preview = warnOfWildcards(SourceName, DestinationName, fields.Action);
    if (entry?.Sources?.some((it) => it.LegacyID))
      return { calls: [call("POST", "connect/intentions", {}, { SourceName, DestinationName, ...fields })], preview };
    const content = entry ? contentOf(entry) : { Kind: INTENTIONS, Name: DestinationName };
    const Sources = [...(entry?.Sources ?? []), { Name: SourceName, ...fields }];
    return { ...planWrite({ ...content, Sources }, entry), preview };
  },
});

/** @param {Intention} intention
 * @returns {Action} */
export const edit = (intention) => ({
  title: `Edit ${pairOf(intention)}`,
  text: intention.Action ? undefined : "Its HTTP rules stay as they are. To change them, edit its config entry.",
  verb: "Save",
  success: "Intention saved",
  fields: {
    ...(intention.Action ? { Action: { ...ACTION, value: intention.Action } } : {}),
    Description: { label: "Description", value: intention.Description },
  },
  async plan(fields) {
    const { SourceName, DestinationName } = intention;
    const { entry, source, sources } = await locate(intention);
    const Sources = sources.map((it) => (it === source ? { ...it, ...fields } : it));
    const plan = source.LegacyID
      ? planById("PUT", intention, { SourceName, DestinationName, Meta: source.LegacyMeta, ...fields })
      : planWrite({ ...contentOf(entry), Sources }, entry);
    return { ...plan, preview: warnOfWildcards(SourceName, DestinationName, fields.Action) };
  },
});

/** @param {Intention} intention
 * @returns {Action} */
export const erase = (intention) => ({
  title: `Delete ${pairOf(intention)}`,
  text: "The next intention that matches then decides about new connections, or else the default policy.",
  verb: "Delete",
  success: "Intention deleted",
  isDestructive: true,
  async plan() {
    const { entry, source, sources } = await locate(intention);
    if (source.LegacyID) return planById("DELETE", intention);
    const Sources = sources.filter((it) => it !== source);
    return Sources.length ? planWrite({ ...contentOf(entry), Sources }, entry) : planDelete(entry);
  },
});
