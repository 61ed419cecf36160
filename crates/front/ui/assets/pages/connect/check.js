// May this service connect to that one? The servers decide; the intentions below their verdict only explain it.

import { command } from "../../lib/commands.js";
import { useLive, useSettled } from "../../lib/live.js";
import { parameter, setParameters } from "../../lib/router.js";
import { settings } from "../../lib/settings.js";
import { html } from "../../lib/view.js";
import { Input } from "../../parts/field.js";
import { Copyable, Notice, Section, code } from "../../parts/layout.js";
import { loaded } from "../../parts/states.js";
import { intentionTable, isFrom, isTo, useIntentions } from "./intentions.js";
import { Tabs } from "./tabs.js";

const NO_MATCH = settings.ACLsEnabled
  ? "None that this token may read. Without one, the default policy decides."
  : "There are none, so the default policy decides.";

/** @param {{source: string, destination: string, intentions: Intention[]}} props */
function Verdict({ source, destination, intentions }) {
  /** @type {Live<{Allowed: boolean}>} */
  const live = useLive("connect/intentions/check", { source, destination });
  const matches = intentions.filter((it) => (isFrom(it, source) || it.JWT?.Providers) && isTo(it, destination));
  return loaded(
    live,
    ({ Allowed }) => html`
      <div role="status">
        <${Notice} level=${Allowed ? "passing" : "critical"}>
          <p><strong>${Allowed ? "Allowed." : "Denied."}</strong> ${code(source)} ${Allowed ? "may" : "may not"} connect to ${code(destination)}.</p>
        <//>
      </div>
      <${Section} title="Matching intentions">
        ${matches.length ? intentionTable(matches) : html`<p class="muted">${NO_MATCH}</p>`}
        ${matches.length > 1 && html`<p class="muted">The highest precedence decides.</p>`}
      <//>
      <${Copyable} text=${command("intention check", [], [source, destination])} />
    `,
  );
}

export function Check() {
  const source = useSettled(parameter("source").trim());
  const destination = useSettled(parameter("destination").trim());
  /** @type {(id: string, label: string) => View} */
  const input = (id, label) =>
    html`<${Input} field=${{ label }} value=${parameter(id)} set=${(typed) => setParameters({ [id]: typed })} />`;
  const form = (/** @type {Intention[]} */ intentions) => html`
    <div class="card form">
      <div class="toolbar">${input("source", "From service")}${input("destination", "To service")}</div>
    </div>
    ${
      source && destination
        ? html`<${Verdict} source=${source} destination=${destination} intentions=${intentions} />`
        : html`<p class="muted">Name two services. They don't have to be registered.</p>`
    }
  `;
  return html`
    <${Tabs} current="check" />
    ${loaded(useIntentions(), form)}
  `;
}
