// Small pictures of the last hour. Each has its meaning as text too.

import { count, time } from "../lib/format.js";
import { knownSince, levelBetween, troubledPeriods } from "../lib/history.js";
import { html, useEffect, useState } from "../lib/view.js";

const HOUR_MS = 3_600_000;
const CELLS = 30;
const CELL_MS = HOUR_MS / CELLS;
/** A strip moves on even while nothing changes. */
const REDRAW_MS = 30_000;

/** The worst status in each two minutes of the last hour.
 * @param {{timeline?: Timeline, events?: TimelineEvent[], failing: Check[]}} props By default, all events count. */
export function HealthStrip({ timeline, events = timeline?.Events, failing }) {
  const [, redraw] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => redraw(Date.now()), REDRAW_MS);
    return () => clearInterval(timer);
  }, []);
  if (!timeline || !events) return undefined;
  const periods = troubledPeriods(events, failing, timeline);
  const start = Date.now() - HOUR_MS;
  const cells = Array.from({ length: CELLS }, (_, at) => {
    const from = start + at * CELL_MS;
    // The servers' clock may be ahead of the browser's.
    const to = at === CELLS - 1 ? Infinity : from + CELL_MS;
    return { from, level: to < knownSince(timeline) ? "unknown" : levelBetween(periods, from, to) };
  });
  const byLevel = [...Map.groupBy(cells, (cell) => cell.level)];
  const summary = byLevel.map(([level, own]) => `${level} in ${count((own.length * CELL_MS) / 60_000, "minute")}`);
  return html`
    <span class="strip" role="img" aria-label="Last hour: ${summary.join(", ")}">
      ${cells.map(({ from, level }) => html`<i class=${level} title="${time(from)}: ${level}" />`)}
    </span>
  `;
}

/** A line through some values, from zero to the highest.
 * @param {{values: number[], format: (value: number) => string}} props */
export function Plot({ values, format }) {
  if (values.length < 2) return undefined;
  const highest = Math.max(...values);
  const points = values.map((value, at) => `${(100 * at) / (values.length - 1)},${23 - (22 * value) / (highest || 1)}`);
  return html`
    <svg class="plot" viewBox="0 0 100 24" preserveAspectRatio="none" role="img" aria-label="At most ${format(highest)}">
      <title>At most ${format(highest)}</title>
      <polygon points="0,24 ${points.join(" ")} 100,24" />
      <polyline points=${points.join(" ")} />
    </svg>
  `;
}
