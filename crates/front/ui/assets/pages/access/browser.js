// Lists and details of tokens, policies, roles and auth methods.

import { byName, time } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { link, route } from "../../lib/router.js";
import { settings } from "../../lib/settings.js";
import { html, useMemo } from "../../lib/view.js";
import { offer } from "../../parts/action.js";
import { Facts, Heading, Output, Section, code, tags } from "../../parts/layout.js";
import { Message, loaded } from "../../parts/states.js";
import { Search, matching, table } from "../../parts/table.js";
import { Explain } from "./explain.js";
import { KINDS, create, edit, erase, nameOf, nounOf } from "./kinds.js";

/** @import {Grants, Kind} from "./kinds.js" */

/** The fields of an auth method's configuration that are shown only in its editor. */
const SECRETS = /^(OIDCClientSecret|OIDCClientAssertion.*|ServiceAccountJWT)$/i;

export function Access() {
  const [list, id] = route.value.rest;
  const kind = KINDS.find((it) => it.list === list) ?? KINDS[0];
  if (!settings.ACLsEnabled) {
    return html`
      <${Heading} title="Access" />
      <${Message} icon="access" title="ACLs are off" command='acl { enabled = true, default_policy = "deny" }'>
        Anybody who can reach an agent may do anything. To change that, add this to the configuration of every agent.
      <//>
    `;
  }
  if (list === "explain")
    return html`
      <${Heading} title="Access" />
      ${tabs(list)}
      <${Explain} />
    `;
  return id && id !== "create" ? html`<${One} kind=${kind} id=${id} />` : html`<${All} kind=${kind} />`;
}

/** @param {string} current */
const tabs = (current) => html`
  <nav class="tabs" aria-label="Access">
    ${[...KINDS, { list: "explain", title: "Check a permission" }].map(
      ({ list, title }) =>
        html`<a href=${link(`acls/${list}`)} aria-current=${list === current && "page"}>${title}</a>`,
    )}
  </nav>
`;

/** A hook: what the forms offer.
 * @returns {Grants | undefined} */
function useGrants() {
  const Policies = useLive("acl/policies", {}, { blocking: true }).data;
  const Roles = useLive("acl/roles", {}, { everyMs: 5000 }).data;
  return Policies && Roles && { Policies, Roles };
}

/** @param {AclObject} object */
const identities = ({ ServiceIdentities, NodeIdentities, TemplatedPolicies }) => [
  ...(ServiceIdentities ?? []).map((it) => `service ${it.ServiceName}`),
  ...(NodeIdentities ?? []).map((it) => `node ${it.NodeName}`),
  ...(TemplatedPolicies ?? []).map((it) => `${it.TemplateName} ${it.TemplateVariables?.Name ?? ""}`),
];

/** @param {AclObject} object */
const grantsOf = (object) => [
  ...[...(object.Policies ?? []), ...(object.Roles ?? [])].map(nameOf),
  ...identities(object),
];

/** @type {Record<string, Record<string, (row: AclObject) => View>>} */
const COLUMNS = {
  tokens: {
    "Accessor ID": (row) => code(row.AccessorID ?? ""),
    Grants: (row) => tags(grantsOf(row), 4),
    Expires: (row) => (row.ExpirationTime ? time(row.ExpirationTime) : "never"),
  },
  policies: { Description: (row) => row.Description, Datacenters: (row) => tags(row.Datacenters) ?? "all" },
  roles: { Description: (row) => row.Description, Grants: (row) => tags(grantsOf(row), 4) },
  "auth-methods": { Type: (row) => row.Type, Description: (row) => row.Description },
};

/** @param {{kind: Kind}} props */
function All({ kind }) {
  /** @type {Live<AclObject[]>} */
  const live = useLive(`acl/${kind.list}`, {}, { blocking: true });
  const grants = useGrants();
  const rows = useMemo(() => (live.data ?? []).toSorted((a, b) => byName(nameOf(a), nameOf(b))), [live.data]);
  const list = () => html`
    <div class="toolbar"><${Search} label="Search ${kind.title.toLowerCase()}" /></div>
    ${table(
      matching(rows, (row) => [row.Name, row.Description, row[kind.id], grantsOf(row)]),
      (row) => row[kind.id] ?? "",
      {
        Name: (row) => html`<a href=${link(`acls/${kind.list}/${row[kind.id]}`)}>${nameOf(row)}</a>`,
        ...COLUMNS[kind.list],
      },
    )}
  `;
  return html`
    <${Heading} title="Access">
      ${grants && offer(`New ${nounOf(kind)}`, ["acl"], () => create(kind, grants), "primary")}
    <//>
    ${tabs(kind.list)}
    ${loaded(live, () =>
      rows.length ? list() : html`<${Message} icon="access" title="No ${kind.title.toLowerCase()} yet" />`,
    )}
  `;
}

/** @param {{method: string}} props */
function BindingRules({ method }) {
  /** @type {Live<{ID: string, Selector: string, BindType: string, BindName: string}[]>} */
  const live = useLive("acl/binding-rules", { authmethod: method });
  return loaded(live, (rules) => {
    if (!rules.length) return html`<p class="muted">There are none, so nobody can log in with this method.</p>`;
    return table(rules, (rule) => rule.ID, {
      Grants: (rule) => html`${rule.BindType} ${code(rule.BindName)}`,
      To: (rule) => (rule.Selector ? code(rule.Selector) : "everybody"),
    });
  });
}

/** @param {AclObject} object */
function details(object) {
  /** @type {(list: string, linked?: AclObject[]) => View} */
  const links = (list, linked) =>
    linked?.length &&
    html`
      <span class="line">
        ${linked.map((it) => html`<a href=${link(`acls/${list}/${it.ID}`)}>${it.Name}</a>`)}
      </span>
    `;
  /** @type {(title: string, text: string) => View} */
  const block = (title, text) => html`
    <${Section} title=${title}>
      <div class="card value"><${Output} text=${text} /></div>
    <//>
  `;
  return html`
    <${Facts}
      of=${[
        ["Accessor ID", object.AccessorID && code(object.AccessorID)],
        ["ID", object.ID && code(object.ID)],
        ["Type", object.Type],
        ["Description", object.Name && object.Description],
        ["Policies", links("policies", object.Policies)],
        ["Roles", links("roles", object.Roles)],
        ["Identities", tags(identities(object))],
        ["Valid in", object.Local ? "this datacenter only" : tags(object.Datacenters)],
        ["Auth method", object.AuthMethod],
        ["Created", object.CreateTime && time(object.CreateTime)],
        ["Expires", object.ExpirationTime && time(object.ExpirationTime)],
      ]}
    />
    ${object.Rules && block("Rules", object.Rules)}
    ${
      object.Config &&
      block(
        "Configuration",
        JSON.stringify(object.Config, (name, it) => (SECRETS.test(name) ? "(hidden)" : it), 2),
      )
    }
    ${object.Config && html`<${Section} title="Binding rules"><${BindingRules} method=${object.Name} /><//>`}
  `;
}

/** @param {{kind: Kind, id: string}} props */
function One({ kind, id }) {
  /** @type {Live<AclObject>} */
  const live = useLive(`acl/${kind.one}/${id}`, {}, { blocking: true });
  const [object, grants] = [live.data, useGrants()];
  return html`
    <${Heading} title=${object ? nameOf(object) : id} above=${[[kind.title, link(`acls/${kind.list}`)]]}>
      ${
        object?.AccessorID &&
        html`<a class="button" href=${link("acls/explain", { accessor: id })}>Check a permission</a>`
      }
      ${object && offer("Delete", ["acl"], () => erase(kind, object), "danger")}
      ${object && grants && offer("Edit", ["acl"], () => edit(kind, object, grants), "primary")}
    <//>
    ${loaded(live, details)}
  `;
}
