// Maintenance, deregistration and force-leave.
//
// The page can reach only its own agent. Other nodes are changed through the catalog.

import { call, perform } from "../../lib/api.js";
import { agentCommand, quote } from "../../lib/commands.js";
import { levelOfCheck } from "../../lib/health.js";
import { go, link, linkTo, route } from "../../lib/router.js";
import { settings } from "../../lib/settings.js";
import { html } from "../../lib/view.js";
import { offer } from "../../parts/action.js";
import { Notice, code } from "../../parts/layout.js";

const isOwnDatacenter = () => route.value.datacenter === settings.Datacenter;

/** @param {NodeDetail} node */
const isOwn = (node) => isOwnDatacenter() && node.Node === settings.NodeName;

/** Whether the page's own agent has this node or instance, which may also be only in the catalog.
 * @param {NodeDetail} node
 * @param {Service} [service] */
const isLocal = async (node, service) =>
  isOwn(node) && (!service || Object.hasOwn(await perform(call("GET", "agent/services")), service.ID));

/** @param {string} [serviceId] */
const maintenancePath = (serviceId) => (serviceId ? `agent/service/maintenance/${serviceId}` : "agent/maintenance");

const UNTIL_RESTART = html`
  <${Notice} level="warning">
    <p>This maintenance ends if that node's agent leaves the cluster, as a client agent does when it stops.</p>
    <p>For a reboot, or if that agent is too old to have this UI, run ${code("quorate maint -enable")} there.</p>
  <//>
`;

/** The status of the node's agent, if it has one.
 * @param {NodeDetail} node */
const agentStatus = (node) => node.Checks?.find((check) => check.CheckID === "serfHealth")?.Status;

/** @param {NodeDetail} node
 * @param {Service} [service]
 * @returns {Action} */
function startMaintenance(node, service) {
  const { Node, Address } = node;
  const CheckID = service ? `_operator_maintenance:${service.ID}` : "_operator_maintenance";
  return {
    title: `Put ${service?.ID ?? Node} into maintenance`,
    text: `${service ? "This instance leaves" : "All its instances leave"} DNS and the lists of healthy instances.`,
    verb: "Start maintenance",
    success: "Maintenance started",
    isDestructive: true,
    fields: { reason: { label: "Reason" } },
    async plan({ reason }) {
      if (await isLocal(node, service)) {
        return { calls: [call("PUT", maintenancePath(service?.ID), { enable: true, reason })] };
      }
      const Check = { Node, CheckID, Name: "Maintenance", Status: "critical", Notes: reason, ServiceID: service?.ID };
      return {
        calls: [call("PUT", "catalog/register", {}, { Node, Address, SkipNodeUpdate: true, Check })],
        preview: agentStatus(node) && UNTIL_RESTART,
      };
    },
  };
}

/** @param {NodeDetail} node
 * @param {Check} check
 * @returns {Action} */
const endMaintenance = (node, { Node, CheckID, ServiceID }) => ({
  title: `End maintenance of ${ServiceID || Node}`,
  text: "It gets traffic again if its checks pass.",
  verb: "End maintenance",
  success: "Maintenance ended",
  plan() {
    const belongsToAgent = !CheckID.startsWith("_operator") && agentStatus(node);
    if (!belongsToAgent) return { calls: [call("PUT", "catalog/deregister", {}, { Node, CheckID })] };
    const command = `quorate maint -disable ${ServiceID && quote(`-service=${ServiceID}`)}`;
    if (!isOwn(node))
      throw new Error(`The agent of ${Node} started this maintenance. End it on that host with: ${command}`);
    return { calls: [call("PUT", maintenancePath(ServiceID), { enable: false })] };
  },
});

/** @param {NodeDetail} node
 * @param {Service} [service]
 * @returns {Action} */
function deregister(node, service) {
  const byAgent = service && isOwn(node);
  const comesBack = !byAgent && agentStatus(node) === "passing";
  return {
    title: `Deregister ${service?.ID ?? node.Node}`,
    text:
      `This removes ${service ? "the instance and its checks" : "the node with its services, checks and sessions"}.` +
      (comesBack
        ? ` The agent of ${node.Node} is alive and will register it again. To stop traffic, use maintenance.`
        : ""),
    verb: "Deregister",
    success: "Deregistered",
    isDestructive: true,
    plan: async () => ({
      calls: [
        service && (await isLocal(node, service))
          ? call("PUT", `agent/service/deregister/${service.ID}`)
          : call("PUT", "catalog/deregister", {}, { Node: node.Node, ServiceID: service?.ID }),
      ],
      after: () => go(service ? linkTo("services", service.Service) : link("nodes")),
    }),
  };
}

/** @param {NodeDetail} node
 * @returns {Action} */
const forceLeave = ({ Node }) => ({
  title: `Force ${Node} to leave`,
  text: "The cluster stops trying to reach this failed agent, and removes its node and services. It can rejoin.",
  verb: "Force leave",
  success: "Marked as left",
  isDestructive: true,
  plan: () => ({
    calls: [call("PUT", `agent/force-leave/${Node}`)],
    command: agentCommand("force-leave", [], [Node]),
    after: () => go(link("nodes")),
  }),
});

/** The buttons of a node, or of an instance on it.
 * @param {NodeDetail} node
 * @param {Service} [service] */
export function actionsFor(node, service) {
  /** @type {Permission} */
  const needs = service ? ["service", service.Service] : ["node", node.Node];
  const own = node.Checks?.filter((check) => check.ServiceID === (service?.ID ?? ""));
  const maintenance = own?.find((check) => levelOfCheck(check) === "maintenance");
  const canLeave = !service && isOwnDatacenter() && agentStatus(node) === "critical";
  return [
    maintenance
      ? offer("End maintenance", needs, () => endMaintenance(node, maintenance))
      : offer("Start maintenance", needs, () => startMaintenance(node, service)),
    canLeave && offer("Force leave", ["operator"], () => forceLeave(node), "danger"),
    offer("Deregister", needs, () => deregister(node, service), "danger"),
  ];
}
