// Actor clusters: members, activations by kind, mailboxes and dead letters.

import { useActorClusters } from "../lib/actors.js";
import { number, sum } from "../lib/format.js";
import { link, linkTo, routeName } from "../lib/router.js";
import { html } from "../lib/view.js";
import { Status } from "../parts/icon.js";
import { Heading, Section, Tile, code } from "../parts/layout.js";
import { Empty, loaded } from "../parts/states.js";
import { table } from "../parts/table.js";

/** @import {ActorCluster} from "../lib/actors.js" */

/** @param {ActorCluster} cluster
 * @param {"activations" | "queued" | "deadLetters"} figure */
const total = ({ members, level }, figure) =>
  level === "unknown" ? "unknown" : number(sum(members.map((member) => member[figure])));

/** @param {ActorCluster[]} clusters */
const list = (clusters) =>
  table(clusters, (row) => row.name, {
    Cluster: (row) => html`<a href=${linkTo("actors", row.name)}>${row.name}</a>`,
    Status: (row) => html`<${Status} level=${row.level} />`,
    Members: (row) => number(row.members.length),
    Activations: (row) => total(row, "activations"),
    "In mailboxes": (row) => total(row, "queued"),
    "Dead letters": (row) => total(row, "deadLetters"),
  });

/** The members' counts, added up by name.
 * @param {string} heading
 * @param {{name: string, count: number}[]} counts */
function bars(heading, counts) {
  const groups = [...Map.groupBy(counts, (it) => it.name)];
  const rows = groups
    .map(([name, parts]) => ({ name, count: sum(parts.map((it) => it.count)) }))
    .sort((a, b) => b.count - a.count);
  if (!rows.length) return html`<p class="muted">There are none.</p>`;
  return table(
    rows,
    (row) => row.name,
    {
      [heading]: (row) => row.name,
      Count: (row) => html`
        <span class="line">
          <meter aria-hidden="true" value=${row.count / rows[0].count || 0} />
          ${number(row.count)}
        </span>
      `,
    },
    `${heading.toLowerCase()}-page`,
  );
}

/** @param {ActorCluster} cluster */
function details(cluster) {
  const { members, evicted } = cluster;
  return html`
    <div class="tiles">
      <${Tile} label="Members" value=${number(members.length)} />
      <${Tile} label="Activations" value=${total(cluster, "activations")} />
      <${Tile} label="Messages in mailboxes" value=${total(cluster, "queued")} />
      <${Tile} label="Dead letters" value=${total(cluster, "deadLetters")} />
    </div>
    ${
      members.length > 0 &&
      table(members, (row) => row.id, {
        Member: (row) => code(row.name),
        Status: (row) => html`<${Status} level=${row.level}>${row.state}<//>`,
        Activations: (row) => row.level !== "unknown" && number(row.activations),
        "In mailboxes": (row) => row.level !== "unknown" && number(row.queued),
        "Longest mailbox": (row) => row.longest && `${number(row.longest)} ${row.longestActor}`,
        "Dead letters": (row) => row.level !== "unknown" && number(row.deadLetters),
      })
    }
    <div class="columns">
      <${Section} title="Activations by kind">
        ${bars(
          "Kind",
          members.flatMap((it) => it.kinds),
        )}
      <//>
      <${Section} title="Dead letters by reason">
        ${bars(
          "Reason",
          members.flatMap((it) => it.reasons),
        )}
      <//>
    </div>
    ${
      evicted.length > 0 &&
      html`
        <${Section} title="Evicted members">
          ${table(
            evicted,
            (row) => row.id,
            { Member: (row) => code(row.name), Reason: (row) => row.reason },
            "evicted-page",
          )}
        <//>
      `
    }
  `;
}

export function Actors() {
  const [live, name] = [useActorClusters(), routeName()];
  const cluster = live.data?.find((it) => it.name === name);
  const empty = html`
    <${Empty} icon="actors" title=${name ? "No such cluster" : "No actor clusters"}>
      A cluster built with ${code("quorate-actor")} appears here when its first member joins through Quorate.
    <//>
  `;
  return html`
    <${Heading} title=${name || "Actors"} above=${name ? [["Actors", link("actors")]] : []} />
    ${loaded(live, (clusters) => (cluster ? details(cluster) : clusters.length && !name ? list(clusters) : empty))}
  `;
}
