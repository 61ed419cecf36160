// Tokens, policies, roles and auth methods: their routes and forms, and the actions that they share.

import { call, perform } from "../../lib/api.js";
import { go, link } from "../../lib/router.js";
import { html } from "../../lib/view.js";
import { Diff } from "../../parts/diff.js";
import { Copyable, Notice } from "../../parts/layout.js";

/** What a token or role can be given.
 * @typedef {{Policies: AclObject[], Roles: AclObject[]}} Grants */

/**
 * @typedef {object} Kind
 * @property {string} list In addresses and routes.
 * @property {string} one In routes.
 * @property {string} title
 * @property {"AccessorID" | "ID" | "Name"} id
 * @property {(old: AclObject | undefined, grants: Grants) => Record<string, Field>} fields Named as in the API.
 */

/** @param {"Name" | "Description"} label
 * @param {AclObject} [old] */
const text = (label, old) => ({ [label]: { label, value: old?.[label] } });

/** @param {keyof Grants} label
 * @param {AclObject | undefined} old
 * @param {Grants} grants
 * @returns {Record<string, Field>} */
const links = (label, old, grants) => ({
  [label]: {
    label,
    type: "several",
    value: old?.[label]?.map((it) => it.ID) ?? [],
    options: grants[label].map(({ ID = "", Name = "" }) => [ID, Name]),
  },
});

/** @type {Kind[]} */
export const KINDS = [
  {
    list: "tokens",
    one: "token",
    title: "Tokens",
    id: "AccessorID",
    fields: (old, grants) => ({
      ...text("Description", old),
      ...links("Policies", old, grants),
      ...links("Roles", old, grants),
      ...(old ? {} : { ExpirationTTL: { label: "Expires after", example: "Never, or a duration such as 8h" } }),
    }),
  },
  {
    list: "policies",
    one: "policy",
    title: "Policies",
    id: "ID",
    fields: (old) => ({
      ...text("Name", old),
      ...text("Description", old),
      Rules: { label: "Rules", type: "lines", value: old?.Rules, example: 'key_prefix "app/" { policy = "read" }' },
    }),
  },
  {
    list: "roles",
    one: "role",
    title: "Roles",
    id: "ID",
    fields: (old, grants) => ({ ...text("Name", old), ...text("Description", old), ...links("Policies", old, grants) }),
  },
  {
    list: "auth-methods",
    one: "auth-method",
    title: "Auth methods",
    id: "Name",
    fields: (old) => ({
      ...(old ? {} : { Name: { label: "Name" }, Type: { label: "Type", example: "oidc, jwt or kubernetes" } }),
      ...text("Description", old),
      Config: { label: "Configuration (JSON)", type: "lines", value: JSON.stringify(old?.Config ?? {}, null, 2) },
    }),
  },
];

/** @param {Kind} kind */
export const nounOf = (kind) => kind.one.replace("-", " ");

/** @param {AclObject} object */
export const nameOf = (object) => object.Name || object.Description || object.AccessorID || "";

/** What the form does not show stays as it is. The secret is left out, since the request is shown as a command.
 * @param {AclObject | undefined} old
 * @param {Values} values */
function bodyOf(old, { Policies, Roles, Config, ExpirationTTL, ...rest }) {
  const linked = (/** @type {string[] | undefined} */ ids) => ids?.map((ID) => ({ ID }));
  const converted = { Policies: linked(Policies), Roles: linked(Roles), Config: Config && JSON.parse(Config) };
  return {
    ...old,
    ...rest,
    ...converted,
    ExpirationTTL: ExpirationTTL || undefined,
    SecretID: undefined,
    Hash: undefined,
  };
}

/** @param {{SecretID: string}} token */
const secretOnce = ({ SecretID }) => html`
  <${Notice} level="warning">Copy the secret now. These pages don't show it again.<//>
  <${Copyable} text=${SecretID} label="Copy secret" />
`;

/** @param {Kind} kind
 * @param {Grants} grants
 * @returns {Action} */
export const create = (kind, grants) => ({
  title: `New ${nounOf(kind)}`,
  verb: "Create",
  success: "Created",
  fields: kind.fields(undefined, grants),
  plan: (values) => ({
    calls: [call("PUT", `acl/${kind.one}`, {}, bodyOf(undefined, values))],
    after: (created) => go(link(`acls/${kind.list}/${created[kind.id]}`)),
    result: kind.one === "token" ? secretOnce : undefined,
  }),
});

/** @param {Kind} kind
 * @param {AclObject} old
 * @param {Grants} grants
 * @returns {Action} */
export function edit(kind, old, grants) {
  const path = `acl/${kind.one}/${old[kind.id]}`;
  const read = call("GET", path);
  return {
    title: `Edit ${nameOf(old)}`,
    verb: "Save",
    success: "Saved",
    fields: kind.fields(old, grants),
    plan: (values) => ({
      calls: [call("PUT", path, {}, bodyOf(old, values))],
      preview: values.Rules !== old.Rules && html`<${Diff} before=${old.Rules} after=${values.Rules} />`,
      // These routes have no check-and-set. This catches all but a change in the same moment.
      async run([write]) {
        if ((await perform(read)).ModifyIndex === old.ModifyIndex) return perform(write);
        throw new Error(`Somebody changed this ${nounOf(kind)} while you were editing, so nothing was saved.`);
      },
    }),
  };
}

/** @param {Kind} kind
 * @param {AclObject} object
 * @returns {Action} */
export const erase = (kind, object) => ({
  title: `Delete ${nounOf(kind)} ${nameOf(object)}`,
  text: "Whoever relies on it loses that access at once.",
  verb: "Delete",
  success: "Deleted",
  isDestructive: true,
  plan: () => ({
    calls: [call("DELETE", `acl/${kind.one}/${object[kind.id]}`)],
    after: () => go(link(`acls/${kind.list}`)),
  }),
});
