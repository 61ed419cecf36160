// What is wrong now, in all parts. It says that all is well only if it could look everywhere.

import { useActorClusters } from "../../lib/actors.js";
import { token } from "../../lib/api.js";
import { count, number, plain, shorten, sum } from "../../lib/format.js";
import { rateServices, useFailingChecks, worstFirst } from "../../lib/health.js";
import { sinceWhen, useHealthHistory } from "../../lib/history.js";
import { isOutdated, useLive } from "../../lib/live.js";
import { link, linkTo, route } from "../../lib/router.js";
import { settings } from "../../lib/settings.js";
import { html, useMemo } from "../../lib/view.js";
import { outage } from "../../parts/connection.js";
import { Icon, Status } from "../../parts/icon.js";
import { Heading, Section, Tile } from "../../parts/layout.js";
import { Empty, both, loaded } from "../../parts/states.js";
import { paged } from "../../parts/table.js";
import { levelOfLink } from "../datacenters.js";
import { Tolerance } from "../servers.js";
import { ofActors, ofChecks, ofDatabases, ofDatacenters, ofDoctor, ofGrids, ofOutage } from "./problems.js";
import { Since } from "./since.js";

/** @import {Problem} from "./problems.js" */
/** @typedef {{section: string, live: Live<any>, problems: (data: any) => Problem[]}} Part */

const SERVICES_SHOWN_MAX = 24;
/** An agent examines the servers at most every three seconds. */
const DOCTOR_POLL_MS = 4000;

/** A remedy, with its commands and settings as code.
 * @param {string} remedy */
const withCode = (remedy) => remedy.split("`").map((part, index) => (index % 2 ? html`<code>${part}</code>` : part));

/** @param {Problem} problem */
const line = ({ level, name, detail, href, remedy, since }) => html`
  <li key=${`${name}\n${href}`}>
    <a class="problem" href=${href}>
      <${Status} level=${level} />
      <span>
        <strong>${name}</strong>
        <span class="muted">${remedy ? withCode(remedy) : shorten(plain(detail), 200)}</span>
        <${Since} key=${detail} ...${since} />
      </span>
      <${Icon} name="next" />
    </a>
  </li>
`;

/** @param {{parts: Part[]}} props */
function Problems({ parts }) {
  const found = worstFirst(parts.flatMap(({ live, problems }) => (live.data ? problems(live.data) : [])));
  const trouble = outage.use();
  if (trouble) found.unshift(ofOutage(trouble));
  const unchecked = parts.filter(({ live }) => live.error || isOutdated(live));
  const isFiltered = parts.some(({ live }) => live.headers?.has("X-Consul-Results-Filtered-By-ACLs"));
  const isPartial = unchecked.length || isFiltered || (settings.ACLsEnabled && !token.value);
  const isLoading = parts.some(({ live }) => !live.data && !live.error);
  const calm = isPartial
    ? html`<${Empty} icon="unknown" title="No problems in what could be checked" />`
    : html`<${Empty} icon="passing" title="All is well">No check fails, and every server is healthy.<//>`;
  const list = paged(
    found,
    (shown) => html`
      <ul class="card list">
        ${shown.map(line)}
      </ul>
    `,
  );
  return html`
    <${Section} title=${found.length ? count(found.length, "problem") : "Problems"}>
      ${found.length ? list : loaded(isLoading ? {} : { data: true }, () => calm)}
      ${
        unchecked.length > 0 &&
        html`
          <p class="line muted">
            No current data on:${unchecked.map(({ section }) => html`<a href=${link(section)}>${section}</a>`)}
          </p>
        `
      }
    <//>
  `;
}

/** What the doctor finds worth knowing. It doesn't count as a problem.
 * @param {Diagnosis} diagnosis */
function notes({ Findings }) {
  const items = Findings.filter((it) => it.Severity === "note").map(
    ({ Message, Remedy }) => html`<li>${Message} <span class="muted">${withCode(Remedy)}</span></li>`,
  );
  return (
    items.length > 0 &&
    html`
      <${Section} title="Notes">
        <ul class="card list">
          ${items}
        </ul>
      <//>
    `
  );
}

/** @param {string} label
 * @param {string} section
 * @param {Level[]} levels */
function tile(label, section, levels) {
  const level = levels.includes("critical") ? "critical" : levels.includes("warning") ? "warning" : "passing";
  const note = html`<${Status} level=${level}>${number(levels.filter((it) => it === level).length)} ${level}<//>`;
  return (
    levels.length > 0 &&
    html`<${Tile} label=${label} value=${number(levels.length)} note=${note} href=${link(section)} />`
  );
}

/** @param {ReturnType<typeof rateServices>} services */
function mosaic(services) {
  const instances = count(sum(services.map((it) => it.InstanceCount)), "instance");
  return html`
    <${Section}
      title="Services"
      actions=${html`<a href=${link("services")}>All ${instances}</a>`}
    >
      <div class="mosaic">
        ${services.slice(0, SERVICES_SHOWN_MAX).map(
          ({ name, level, InstanceCount }) => html`
            <a key=${name} class="card" href=${linkTo("services", name)}>
              <strong class="clipped">${name}</strong>
              <span class="line">
                <${Status} level=${level} />
                <span class="muted">${count(InstanceCount, "instance")}</span>
              </span>
            </a>
          `,
        )}
      </div>
    <//>
  `;
}

export function Home() {
  const failing = useFailingChecks();
  const summaries = useLive("internal/ui/services", {}, { blocking: true });
  const servers = useLive("operator/autopilot/state");
  /** @type {Live<Diagnosis>} */
  const doctor = useLive("operator/doctor", {}, { everyMs: DOCTOR_POLL_MS });
  /** @type {Live<Federation>} */
  const federation = useLive("operator/datacenters");
  /** @type {Live<Failover>} */
  const failover = useLive("failover/clusters");
  const services = useMemo(
    () => (failing.data ? rateServices(summaries.data ?? [], failing.data) : []),
    [summaries.data, failing.data],
  );
  const since = sinceWhen(useHealthHistory().data);
  /** @type {Part[]} */
  const parts = [
    { section: "services", live: failing, problems: () => ofChecks(failing.data ?? [], services, since) },
    { section: "servers", live: doctor, problems: (it) => ofDoctor(it, failing.data ?? [], since) },
    { section: "datacenters", live: federation, problems: ofDatacenters },
    { section: "databases", live: failover, problems: ofDatabases },
    { section: "grids", live: useLive("grids"), problems: ofGrids },
    { section: "actors", live: both(useActorClusters(), summaries), problems: (it) => ofActors(it, summaries.data) },
  ];
  const isLeaderless = outage.use();
  return html`
    <${Heading} title="Overview of ${route.value.datacenter}" />
    ${loaded(
      failing,
      () => html`
        <div class="tiles">
          ${
            servers.data &&
            !servers.error &&
            !isLeaderless &&
            html`<${Tolerance} cluster=${servers.data} href=${link("servers")} />`
          }
          ${tile(
            "Services",
            "services",
            services.map((it) => it.level),
          )}
          ${!isLeaderless && tile("Datacenters", "datacenters", federation.data?.Datacenters.map(levelOfLink) ?? [])}
          ${tile("Databases", "databases", failover.data?.Clusters.map((it) => it.Status) ?? [])}
        </div>
        <${Problems} parts=${parts} />
        ${doctor.data && notes(doctor.data)}
        ${services.length > 0 && mosaic(services)}
      `,
    )}
  `;
}
