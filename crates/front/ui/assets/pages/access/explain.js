// May this token do that, and by which rule?

import { command } from "../../lib/commands.js";
import { useLive, useSettled } from "../../lib/live.js";
import { link, parameter, setParameters } from "../../lib/router.js";
import { html } from "../../lib/view.js";
import { Input } from "../../parts/field.js";
import { Copyable, Notice, code } from "../../parts/layout.js";
import { loaded } from "../../parts/states.js";
import { table } from "../../parts/table.js";

const NAMED = ["key", "service", "intention", "node", "session", "agent", "event", "query"];
const UNNAMED = ["operator", "acl", "keyring", "mesh"];

/** @param {AclExplanation} explanation */
const verdict = ({ Allowed, Reason, Rules }) => html`
  <${Notice} level=${Allowed ? "passing" : "critical"}>
    <p>
      <strong>${Allowed ? "Allowed." : "Denied."}</strong> ${Reason}
    </p>
  <//>
  ${
    Rules.length > 0 &&
    table(Rules, (row) => JSON.stringify(row), {
      Rule: (row) => code(row.Rule),
      Effect: (row) => (row.Decides ? html`<span class="tag accent">decides</span>` : "overruled"),
      Policy: (row) =>
        row.PolicyID ? html`<a href=${link(`acls/policies/${row.PolicyID}`)}>${row.Policy}</a>` : row.Policy,
      "Through role": (row) => row.Role,
    })
  }
`;

export function Explain() {
  const [resource, access] = [parameter("resource") || "key", parameter("access") || "read"];
  const isNamed = NAMED.includes(resource);
  const accessor = useSettled(parameter("accessor").trim());
  const name = useSettled(isNamed ? parameter("on") : "");
  const live = useLive("acl/explain", { accessor, resource, access, name });
  /** @type {(id: string, field: Field, value?: string) => View} */
  const input = (id, field, value = parameter(id)) =>
    html`<${Input} field=${field} value=${value} set=${(typed) => setParameters({ [id]: typed })} />`;
  /** @type {(label: string, names: string[]) => Field} */
  const oneOf = (label, names) => ({ label, type: "one", options: names.map((it) => [it, it]) });
  const flags = accessor ? [`-accessor-id=${accessor}`] : [];
  return html`
    <div class="card form">
      <div class="toolbar">
        ${input("accessor", { label: "Token's accessor ID", example: "Your own token" })}
        ${input("access", oneOf("Access", ["read", "write", "list"]), access)}
        ${input("resource", oneOf("Resource", [...NAMED, ...UNNAMED]), resource)}
        ${isNamed && input("on", { label: "Name" })}
      </div>
    </div>
    ${loaded(live, verdict)}
    <${Copyable} text=${command("explain acl", flags, [access, resource, ...(isNamed ? [name] : [])])} />
  `;
}
