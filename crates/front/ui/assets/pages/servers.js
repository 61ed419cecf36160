// The Raft cluster: who leads, how far the others lag, and how many may still fail.

import { call, checked, send } from "../lib/api.js";
import { download } from "../lib/bytes.js";
import { command } from "../lib/commands.js";
import { byName, count, duration, number } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { linkTo, route } from "../lib/router.js";
import { settings } from "../lib/settings.js";
import { html } from "../lib/view.js";
import { offer } from "../parts/action.js";
import { Plot } from "../parts/charts.js";
import { outage } from "../parts/connection.js";
import { Status } from "../parts/icon.js";
import { Heading, Section, Tile, code } from "../parts/layout.js";
import { loaded } from "../parts/states.js";
import { table } from "../parts/table.js";

/** Gossip's number for a member that is alive. */
const ALIVE = 1;
/** The leader takes a sample every ten seconds. */
const LOAD_POLL_MS = 5000;

/** @param {RaftServer} server
 * @returns {Action} */
const transfer = ({ ID, Name }) => ({
  title: `Make ${Name} the leader`,
  text: "Writes pause for a moment while leadership changes hands.",
  verb: "Transfer leadership",
  success: "Leadership transferred",
  plan: () => ({
    calls: [call("POST", "operator/raft/transfer-leader", { id: ID })],
    command: command("operator raft transfer-leader", [`-id=${ID}`]),
  }),
});

/** @returns {Action} */
function snapshot() {
  const file = `${route.value.datacenter}-${new Date().toISOString().slice(0, 19).replaceAll(":", "")}.snap`;
  return {
    title: "Download a snapshot",
    text: "It contains all data, including the secrets of tokens. Keep it safe.",
    verb: "Download",
    success: "Snapshot downloaded",
    fields: {
      stale: {
        label: "From",
        type: "one",
        options: [
          ["", "The leader"],
          ["true", "Any server (may be stale)"],
        ],
      },
    },
    plan: ({ stale }) => ({
      calls: [call("GET", "snapshot", { stale })],
      command: command("snapshot save", stale ? ["-stale"] : [], [file]),
      run: async ([request]) => download(file, await (await checked(await send(request))).blob()),
    }),
  };
}

/** @param {{cluster: RaftCluster, href?: string}} props */
export function Tolerance({ cluster: { FailureTolerance, Servers, Healthy }, href }) {
  const servers = Object.values(Servers);
  const healthy = `${servers.filter((server) => server.Healthy).length} of ${servers.length} healthy`;
  const note = html`<${Status} level=${Healthy ? "passing" : "warning"}>${healthy}<//>`;
  return html`<${Tile} label="Servers that may still fail" value=${FailureTolerance} note=${note} href=${href} />`;
}

/** @param {RaftServer} server */
function roleOf({ Status, ReadReplica, NodeType }) {
  if (Status !== "non-voter") return Status;
  return ReadReplica ? "read replica" : NodeType === "zone-standby" ? "standby" : Status;
}

/** @param {RaftCluster} cluster */
function zones({ RedundancyZones = {}, Servers }) {
  const rows = Object.entries(RedundancyZones).sort(([a], [b]) => byName(a, b));
  const names = (/** @type {string[]} */ ids) =>
    ids
      .map((id) => Servers[id].Name)
      .sort(byName)
      .join(", ") || "none";
  return html`
    <${Section} title="Redundancy zones">
      ${table(rows, ([name]) => name, {
        Zone: ([name]) => name,
        Status: ([, zone]) => {
          const healthy = zone.Servers.filter((id) => Servers[id].Healthy).length;
          const level = healthy === zone.Servers.length ? "passing" : healthy ? "warning" : "critical";
          return html`<${Status} level=${level}>${healthy} of ${zone.Servers.length} healthy<//>`;
        },
        Voters: ([, zone]) => names(zone.Voters ?? []),
        Standbys: ([, zone]) => names(zone.Servers.filter((id) => !zone.Voters?.includes(id))),
      })}
    <//>
  `;
}

/** @param {number} entries */
const countOfEntries = (entries) => count(entries, "entry", "entries");

/** @param {LoadSample[]} samples */
function load(samples) {
  /** @type {(label: string, values: number[], format: (value: number) => string) => View} */
  const tile = (label, values, format) =>
    values.length > 0 &&
    html`<${Tile} label=${label} value=${format(values[values.length - 1])} note=${html`<${Plot} values=${values} format=${format} />`} />`;
  const length = Date.parse(samples[samples.length - 1].Time) - Date.parse(samples[0].Time);
  return html`
    <${Section} title="Load" actions=${html`<span class="muted">Last ${duration(length)}, at this leader</span>`}>
      <div class="tiles">
        ${tile(
          "Writes per second",
          samples.map((it) => it.WritesPerSecond),
          (it) => number(Math.round(10 * it) / 10),
        )}
        ${tile(
          "Time to commit",
          samples.flatMap((it) => it.CommitMilliseconds ?? []),
          duration,
        )}
        ${tile(
          "Largest lag",
          samples.map((it) => Math.max(0, ...Object.values(it.Lag))),
          countOfEntries,
        )}
      </div>
    <//>
  `;
}

/** @param {{cluster: RaftCluster, members: Member[]}} props */
function Cluster({ cluster, members }) {
  const leader = cluster.Servers[cluster.Leader];
  const servers = Object.values(cluster.Servers).sort((a, b) => byName(a.Name, b.Name));
  /** @type {Live<LoadSample[]>} */
  const { data: samples = [] } = useLive("operator/load", {}, { everyMs: LOAD_POLL_MS });
  const lag = (/** @type {RaftServer} */ server) => html`
    <span class="line">
      ${countOfEntries(Math.max(0, leader.LastIndex - server.LastIndex))}
      <${Plot} values=${samples.flatMap((it) => it.Lag[server.Name] ?? [])} format=${countOfEntries} />
    </span>
  `;
  return html`
    <div class="tiles">
      <${Tile} label="Leader" value=${leader?.Name ?? "none"} note=${leader?.Address} />
      ${
        leader &&
        html`<${Tile} label="Term" value=${number(leader.LastTerm)} note="Log index ${number(leader.LastIndex)}" />`
      }
      <${Tolerance} cluster=${cluster} />
    </div>
    ${table(servers, (server) => server.ID, {
      Server: (server) => html`<a href=${linkTo("nodes", server.Name)}>${server.Name}</a>`,
      Status: ({ Healthy }) =>
        html`<${Status} level=${Healthy ? "passing" : "critical"}>${Healthy ? "healthy" : "unhealthy"}<//>`,
      Role: (server) => (server === leader ? html`<span class="tag accent">leader</span>` : roleOf(server)),
      ...(cluster.RedundancyZones && { Zone: (server) => server.RedundancyZone }),
      Address: (server) => code(server.Address),
      Lag: (server) => leader && server !== leader && (server.LastIndex ? lag(server) : "unknown"),
      "Last contact": (server) => server !== leader && (server.LastIndex ? server.LastContact : "unknown"),
      Version: (server) => members.find((it) => it.Tags.id === server.ID)?.Tags.quorate ?? `API ${server.Version}`,
      Actions: (server) =>
        server.Status === "voter" && server.Healthy && offer("Make leader", ["operator"], () => transfer(server)),
    })}
    ${samples.length > 1 && load(samples)}
    ${cluster.RedundancyZones && zones(cluster)}
  `;
}

/** Only a leader knows the followers' progress. Gossip still knows who is alive.
 * @param {Member[]} members */
const byGossip = (members) => html`
  <${Section} title="As this agent sees them">
    <p class="muted">Gossip can take a minute to notice a failure.</p>
    ${table(members, (member) => member.Name, {
      Server: (member) => member.Name,
      Gossip: (it) => html`
        <${Status} level=${it.Status === ALIVE ? "unknown" : "critical"}>${it.Status === ALIVE ? "not known to have failed" : "failed or left"}<//>
      `,
      Address: (member) => code(member.Addr),
      Version: (member) => member.Tags.quorate,
    })}
  <//>
`;

export function Servers() {
  const { datacenter } = route.value;
  /** @type {Live<RaftCluster>} */
  const live = useLive("operator/autopilot/state");
  /** @type {Live<Member[]>} */
  const pool = useLive("agent/members", { wan: datacenter === settings.Datacenter ? "" : 1 }, { everyMs: 3000 });
  const members = (pool.data ?? []).filter(({ Tags }) => Tags.role === "consul" && Tags.dc === datacenter);
  const isLeaderless = outage.use() && !pool.error && members.length > 0;
  return html`
    <${Heading} title="Servers">${offer("Download snapshot", ["acl"], snapshot)}<//>
    ${isLeaderless ? byGossip(members) : loaded(live, (it) => html`<${Cluster} cluster=${it} members=${members} />`)}
  `;
}
