// The replication tree. Dropping a replica on a server only opens a plan.

import { duration, time } from "../../lib/format.js";
import { useMayWrite } from "../../lib/permissions.js";
import { html, useState } from "../../lib/view.js";
import { offer, propose } from "../../parts/action.js";
import { Status } from "../../parts/icon.js";
import { code, tags } from "../../parts/layout.js";
import { tree } from "../../parts/tree.js";
import { move } from "./actions.js";

/** @param {Database} server */
const isCutOff = (server) => server.Channels.some((it) => it.Receiver !== "running" || it.Applier !== "running");

/** @param {Database} server
 * @param {View} action */
function summary(server, action) {
  const { Source, LagSeconds, ReadOnly, Downtime, ErrantGTIDs } = server;
  // The others' figures are from their last answer.
  const isUp = server.Reachability === "up";
  const traits = [server.Version?.replace(/(-MariaDB)?-.*/, "$1"), server.Datacenter, server.SemiSync && "semi-sync"];
  const errors = [server.Error, ...server.Channels.flatMap((it) => [it.ReceiverError, it.ApplierError])];
  return html`
    <div class="line">
      <strong>${server.Name}</strong>
      <${Status} level=${server.Status}>${server.Reachability}<//>
    </div>
    <div class="tags">
      <span class="tag ${server.Role === "primary" ? "accent" : ""}">${server.Role}</span>
      ${isUp && tags([ReadOnly ? "read-only" : "writable"])}
      ${isUp && Source && tags([`lag ${LagSeconds === null ? "unknown" : duration(LagSeconds * 1000)}`])}
    </div>
    <p class="line muted">${traits.filter(Boolean).join(" · ")}${action}</p>
    ${ErrantGTIDs && html`<p>Errant GTIDs: ${code(ErrantGTIDs)}</p>`}
    ${Downtime && html`<p>Downtime until ${time(Downtime.Until)}: ${Downtime.Reason}</p>`}
    ${errors.map((error) => error && html`<p>${error}</p>`)}
  `;
}

/** @param {{cluster: DatabaseCluster}} props */
export function Topology({ cluster: { Servers, Primary } }) {
  const mayMove = useMayWrite(["operator"]);
  const [dragged, setDragged] = useState(/** @type {Database | undefined} */ (undefined));
  const targetsOf = (/** @type {Database} */ server) =>
    server.MoveTargets ?? Servers.filter((it) => server.Source && it !== server).map((it) => it.Name);

  const card = (/** @type {Database} */ server) => {
    const isMovable = mayMove && targetsOf(server).length > 0;
    const isTarget = dragged && targetsOf(dragged).includes(server.Name);
    const start = (/** @type {DragEvent} */ event) => {
      event.dataTransfer?.setData("text/plain", server.Name);
      setDragged(server);
    };
    // A drop on any other server is taken, so that the plan can say why it is not possible.
    const accept = (/** @type {DragEvent} */ event) =>
      dragged && dragged.Name !== server.Name && event.preventDefault();
    const drop = (/** @type {DragEvent} */ event) => {
      event.preventDefault();
      if (dragged) propose(move(dragged.Name, [server.Name]));
    };
    return html`
      <div
        class="card vertex ${server.Status} ${isTarget ? "target" : ""}"
        role="group"
        aria-label=${server.Name}
        draggable=${isMovable}
        onDragStart=${isMovable ? start : undefined}
        onDragEnd=${() => setDragged(undefined)}
        onDragEnter=${accept}
        onDragOver=${accept}
        onDrop=${drop}
      >
        ${summary(server, isMovable && offer("Move", undefined, () => move(server.Name, targetsOf(server))))}
      </div>
    `;
  };

  const primaryFirst = Servers.toSorted((a, b) => Number(b.Name === Primary) - Number(a.Name === Primary));
  return html`
    ${tree(primaryFirst, (server) => server.Source, card, isCutOff)}
    ${
      mayMove &&
      html`
        <p class="muted">Drag a replica onto its new source, or use Move. You see the plan before anything changes.</p>
      `
    }
  `;
}
