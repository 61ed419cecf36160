// Grids: their subsystems on their hosts, where they are stuck, and their descriptors.

import { call, perform } from "../lib/api.js";
import { useDraft } from "../lib/drafts.js";
import { count, duration, number, time } from "../lib/format.js";
import { worstFirst } from "../lib/health.js";
import { useLive } from "../lib/live.js";
import { link, linkTo, routeName } from "../lib/router.js";
import { html } from "../lib/view.js";
import { Button, offer } from "../parts/action.js";
import { Diff } from "../parts/diff.js";
import { Input } from "../parts/field.js";
import { Icon, Status } from "../parts/icon.js";
import { Heading, Notice, Output, Section, code, tags } from "../parts/layout.js";
import { Empty, loaded } from "../parts/states.js";
import { table } from "../parts/table.js";
import { tree } from "../parts/tree.js";

/** The states of grids and hosts, and the roles in a stall.
 * @type {Record<string, Level>} */
const LEVELS = {
  "in place": "passing",
  stalled: "critical",
  stuck: "critical",
  stopped: "unknown",
  unknown: "unknown",
  alive: "passing",
  missing: "critical",
  none: "passing",
  cause: "critical",
};

/** @param {string} state */
export const levelOfState = (state) => LEVELS[state] ?? "warning";

/** @param {{State: string}} it */
const statusOf = ({ State }) => html`<${Status} level=${levelOfState(State)}>${State}<//>`;

export const Grids = () => (routeName() ? html`<${OneGrid} name=${routeName()} />` : html`<${AllGrids} />`);

function AllGrids() {
  /** @type {Live<GridSummary[]>} */
  const live = useLive("grids");
  const rows = worstFirst(
    (live.data ?? []).map((grid) => ({ ...grid, name: grid.Name, level: levelOfState(grid.State) })),
  );
  const list = () =>
    table(rows, (row) => row.name, {
      Grid: (row) => html`<a href=${linkTo("grids", row.name)}>${row.name}</a>`,
      Status: statusOf,
      Version: (row) => String(row.Version ?? "none"),
      Hosts: (row) => number(row.Hosts),
      Problem: (row) => row.Problem,
    });
  const empty = html`
    <${Empty} icon="grids" title="No grids">
      A dataflow built with ${code("quorate-grid")} appears here when its first host starts.
    <//>
  `;
  return html`
    <${Heading} title="Grids" />
    ${loaded(live, () => (rows.length ? list() : empty))}
  `;
}

/** @param {Subsystem} subsystem */
function card({ Name, Host, Place, State, Stall, PerSecond, Queue, Errors }) {
  const label = Stall === "blocked" ? "blocked" : Stall === "cause" && State === "running" ? "stuck here" : State;
  const figures = [
    PerSecond !== null && `${count(Math.round(PerSecond), "signal")}/s`,
    Queue !== null && `${number(Queue)} queued`,
    Errors && count(Errors, "error"),
  ];
  return html`
    <div class="card vertex ${levelOfState(Stall)}" role="group" aria-label=${Name}>
      <div class="line">
        <strong>${Name}</strong>
        <${Status} level=${levelOfState(Stall)}>${label}<//>
      </div>
      <p class="entry">
        <${Icon} name="nodes" />
        ${Host ? `host ${Host}` : "no host"}${Place && Place !== Host && `, placed on ${Place}`}
      </p>
      <p class="muted">${figures.filter(Boolean).join(" · ")}</p>
    </div>
  `;
}

/** @param {Grid} grid
 * @param {string} text
 * @param {() => void} after
 * @returns {Action} */
const apply = ({ Name, Descriptor, Index }, text, after) => ({
  title: `Apply to ${Name}`,
  verb: "Apply",
  success: "Descriptor applied",
  async plan() {
    /** @type {{Steps: string[]}} */
    const { Steps } = await perform(call("PUT", `grid/${Name}`, { cas: Index, "dry-run": true }, text));
    const preview = html`
      <${Diff} before=${Descriptor} after=${text} />
      <ul>
        ${Steps.map((step) => html`<li>${step}</li>`)}
      </ul>
    `;
    return { calls: [call("PUT", `grid/${Name}`, { cas: Index }, text)], preview, after };
  },
});

/** @param {{grid: Grid}} props */
function Descriptor({ grid }) {
  /** @type {ReturnType<typeof useDraft<{text: string, index: number}>>} */
  const [draft, setDraft] = useDraft(grid.Name);
  if (!draft) {
    const edit = () => setDraft({ text: grid.Descriptor, index: grid.Index });
    const button = html`<${Button} needs=${["key", `quorate-grid/${grid.Name}/descriptor`]} onClick=${edit}>Edit<//>`;
    return html`
      <${Section} title="Descriptor" actions=${button}>
        ${
          grid.Descriptor
            ? html`<div class="card value"><${Output} text=${grid.Descriptor} /></div>`
            : html`<p class="muted">There is none yet.</p>`
        }
      <//>
    `;
  }
  return html`
    <${Section} title="Descriptor">
      ${
        draft.index !== grid.Index &&
        html`<${Notice} level="warning">Somebody changed the descriptor while you were editing.<//>`
      }
      <div class="card form editor">
        <${Input}
          field=${{ label: "New descriptor", type: "lines" }}
          value=${draft.text}
          set=${(text) => setDraft({ ...draft, text })}
        />
        <footer>
          <button onClick=${() => setDraft()}>Discard</button>
          ${offer("Review changes", undefined, () => apply(grid, draft.text, () => setDraft()), "primary")}
        </footer>
      </div>
    <//>
  `;
}

/** @param {number | null} value */
const figure = (value) => (value === null ? "" : number(value));

/** A watermark that has come of a wrong unit may be no date.
 * @param {number} ms */
const date = (ms) => (Number.isNaN(new Date(ms).getTime()) ? number(ms) : time(ms));

/** @param {number} ms */
function behind(ms) {
  const age = Date.now() - ms;
  return age < 0 ? `${duration(-age)} ahead` : duration(age);
}

/** @param {Grid} grid */
function eventTime({ Watermarks, Sources }) {
  /** @type {Record<string, (row: Watermark) => View>} */
  const watermark = {
    Stream: (it) => code(it.Path),
    State: (it) => it.State,
    Watermark: (it) => it.Time !== null && date(it.Time),
    Behind: (it) => it.Time !== null && behind(it.Time),
    "Waits for": (it) => figure(it.WaitsFor),
    Open: (it) => figure(it.Open),
    Outliers: (it) => figure(it.Outliers),
  };
  /** @type {Record<string, (row: Grid["Sources"][number]) => View>} */
  const source = {
    Source: (it) => it.Name,
    "Unread bytes": (it) => figure(it.LagBytes),
    "Unread records": (it) => figure(it.LagRecords),
  };
  return html`
    ${
      Watermarks.length > 0 &&
      html`<${Section} title="Watermarks">${table(Watermarks, (it) => it.Path, watermark, "watermarks")}<//>`
    }
    ${Sources.length > 0 && html`<${Section} title="Sources">${table(Sources, (it) => it.Name, source, "sources")}<//>`}
  `;
}

/** @param {Grid} grid */
function details(grid) {
  const callers = new Map(grid.Edges.map((edge) => [edge.To, edge.From]));
  return html`
    ${[...grid.Problems, ...grid.Notices].map((text) => html`<${Notice} level="warning">${text}<//>`)}
    ${
      grid.Subsystems.length > 0 &&
      tree(
        grid.Subsystems,
        (it) => callers.get(it.Name),
        card,
        (it) => it.Stall === "cause",
      )
    }
    ${eventTime(grid)}
    ${
      grid.Hosts.length > 0 &&
      html`
        <${Section} title="Hosts">
          ${table(grid.Hosts, (host) => `${host.Name} ${host.Node}`, {
            Host: (host) => host.Name,
            Status: statusOf,
            Runs: (host) => tags(grid.Subsystems.filter((it) => it.Host === host.Name).map((it) => it.Name)),
            Address: (host) => code(host.Node),
            Build: (host) => code(host.Build),
            Version: (host) => host.Version,
          })}
        <//>
      `
    }
    <${Descriptor} grid=${grid} />
  `;
}

/** @param {{name: string}} props */
function OneGrid({ name }) {
  /** @type {Live<Grid>} */
  const live = useLive(`grid/${name}`);
  return html`
    <${Heading} title=${name} above=${[["Grids", link("grids")]]} status=${live.data && statusOf(live.data)} />
    ${loaded(live, details)}
  `;
}
