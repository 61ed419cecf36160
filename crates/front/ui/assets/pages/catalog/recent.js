// The last hour of one service or node.

import { useHealthHistory } from "../../lib/history.js";
import { link } from "../../lib/router.js";
import { html } from "../../lib/view.js";
import { HealthStrip } from "../../parts/charts.js";
import { Section } from "../../parts/layout.js";

/** @param {{service?: string, node?: string, checks: Check[]}} props */
export function RecentHealth({ service, node, checks }) {
  const { data } = useHealthHistory({ service, node });
  const toTimeline = html`<a href=${link("timeline", { service, on: node })}>What changed</a>`;
  const failing = checks.filter((check) => check.Status !== "passing");
  return (
    data &&
    html`
      <${Section} title="Last hour" actions=${toTimeline}>
        <div class="card"><${HealthStrip} timeline=${data} failing=${failing} /></div>
      <//>
    `
  );
}
