// Which page about service identities an address names.

import { parameter, route } from "../../lib/router.js";
import { html } from "../../lib/view.js";
import { Authority } from "./ca.js";
import { Check } from "./check.js";
import { AllEntries, OneEntry } from "./entries.js";
import { Envoys } from "./envoys.js";
import { Graph } from "./graph.js";
import { Intentions } from "./intentions.js";

export function Connect() {
  const [kind, name] = [parameter("kind") || "service-defaults", parameter("name")];
  switch (route.value.rest[0]) {
    case "graph":
      return html`<${Graph} />`;
    case "envoys":
      return html`<${Envoys} />`;
    case "check":
      return html`<${Check} />`;
    case "config":
      return name ? html`<${OneEntry} key=${kind} kind=${kind} name=${name} />` : html`<${AllEntries} kind=${kind} />`;
    case "ca":
      return html`<${Authority} />`;
    default:
      return html`<${Intentions} />`;
  }
}
