// Health checks with their output, worst first.

import { plain } from "../../lib/format.js";
import { levelOfCheck, worstFirst } from "../../lib/health.js";
import { html } from "../../lib/view.js";
import { Status } from "../../parts/icon.js";
import { Output, Section, tags } from "../../parts/layout.js";
import { paged } from "../../parts/table.js";

/** @param {Check} check */
const item = (check) => html`
  <li key=${check.CheckID}>
    <div class="line">
      <${Status} level=${levelOfCheck(check)} />
      <strong>${check.Name}</strong>
      <code class="muted">${check.CheckID}</code>
      ${tags([check.Type, check.ServiceID ? "" : "node"].filter(Boolean))}
    </div>
    ${check.Notes && html`<p class="muted">${check.Notes}</p>`}
    ${check.Output && html`<${Output} text=${plain(check.Output)} />`}
  </li>
`;

/** @param {{checks: Check[]}} props */
export function Checks({ checks }) {
  const rows = worstFirst(checks.map((check) => ({ ...check, name: check.Name, level: levelOfCheck(check) })));
  return html`
    <${Section} title="Health checks">
      ${
        rows.length
          ? paged(
              rows,
              (shown) => html`
                <ul class="card list">
                  ${shown.map(item)}
                </ul>
              `,
              "checks-page",
            )
          : html`<p class="muted">There are no checks, so this counts as passing.</p>`
      }
    <//>
  `;
}
