// Who may call whom: the callers on the left, what they call on the right, and a line for each intention.

import { html } from "../../lib/view.js";
import { Status } from "../../parts/icon.js";
import { Empty, loaded } from "../../parts/states.js";
import { Search, matching, paged } from "../../parts/table.js";
import { effectOf, levelOf, useIntentions } from "./intentions.js";
import { Tabs } from "./tabs.js";

/** In pixels. */
const [WIDTH, NAME_WIDTH, NAME_HEIGHT, ROW_HEIGHT] = [760, 220, 32, 44];
const NAME_LENGTH_MAX = 26;

/** @param {string} name */
const serviceName = (name) => (name === "*" ? "All services (*)" : name);

/** @param {Intention} intention */
function callerOf({ SourceName, SourcePeer, SourceSamenessGroup }) {
  const owner = SourcePeer || SourceSamenessGroup;
  return serviceName(SourceName) + (owner ? ` of ${owner}` : "");
}

/** @param {Intention} intention */
const calleeOf = (intention) => serviceName(intention.DestinationName);

/** @param {number} row */
const middleOf = (row) => (row + 0.5) * ROW_HEIGHT;

/** @param {string[]} names
 * @param {number} left */
const column = (names, left) =>
  names.map(
    (name, row) => html`
      <g key=${name} transform="translate(${left} ${middleOf(row)})">
        <title>${name}</title>
        <rect y=${-NAME_HEIGHT / 2} width=${NAME_WIDTH} height=${NAME_HEIGHT} rx="8" />
        <text x="12">${name.length > NAME_LENGTH_MAX ? `${name.slice(0, NAME_LENGTH_MAX - 1)}…` : name}</text>
      </g>
    `,
  );

/** @param {Intention[]} intentions */
function picture(intentions) {
  // In the order of the lines, so that few of them cross.
  const [callers, callees] = [callerOf, calleeOf].map((nameOf) => [...new Set(intentions.map(nameOf))]);
  const line = (/** @type {Intention} */ it) => {
    const [from, to] = [callers.indexOf(callerOf(it)), callees.indexOf(calleeOf(it))].map(middleOf);
    const curve = `M${NAME_WIDTH} ${from}C${WIDTH / 2} ${from} ${WIDTH / 2} ${to} ${WIDTH - NAME_WIDTH} ${to}`;
    return html`<path class=${levelOf(it)} d=${curve}><title>${callerOf(it)} to ${calleeOf(it)}: ${effectOf(it)}</title></path>`;
  };
  const height = ROW_HEIGHT * Math.max(callers.length, callees.length);
  return html`
    <div class="canvas" tabindex="0" role="img" aria-label="Who may call whom. The tab Intentions has the same as a table.">
      <svg class="calls" width=${WIDTH} height=${height}>
        ${intentions.map(line)} ${column(callers, 0)} ${column(callees, WIDTH - NAME_WIDTH)}
      </svg>
    </div>
  `;
}

/** @param {Intention[]} intentions */
function graph(intentions) {
  if (!intentions.length)
    return html`<${Empty} icon="connect" title="No intentions">The default policy decides every connection.<//>`;
  const rows = matching(intentions, (it) => [callerOf(it), calleeOf(it), effectOf(it)]);
  return html`
    <div class="toolbar">
      <${Search} label="Search services" />
      <${Status} level="passing">solid: allowed<//>
      <${Status} level="warning">dashed: by request, or denied here<//>
      <${Status} level="critical">dotted: denied<//>
    </div>
    ${rows.length ? paged(rows, picture) : html`<p class="muted">Nothing matches.</p>`}
    <p class="muted">Callers are on the left. An intention that names a service takes precedence over one with "All services".</p>
  `;
}

export const Graph = () => html`
  <${Tabs} current="graph" />
  ${loaded(useIntentions(), graph)}
`;
