// The kinds of config entries, and who may write them.

/** @typedef {{resource: string, about: string, example?: object}} Kind */

export const INTENTIONS = "service-intentions";

/** @type {Map<string, Kind>} */
export const KINDS = new Map(
  Object.entries({
    "service-defaults": {
      resource: "service",
      about: "Defaults for one service and its proxies.",
      example: { Protocol: "tcp" },
    },
    "proxy-defaults": { resource: "mesh", about: "Defaults for all proxies.", example: { Name: "global", Config: {} } },
    [INTENTIONS]: {
      resource: "intention",
      about: "All intentions with the same destination.",
      example: { Sources: [{ Name: "", Action: "allow" }] },
    },
    "service-resolver": { resource: "service", about: "Subsets, redirects and failover of a service." },
    "service-splitter": {
      resource: "service",
      about: "How requests are split by weight.",
      example: { Splits: [{ Weight: 100 }] },
    },
    "service-router": { resource: "service", about: "Where requests go, by path or header.", example: { Routes: [] } },
    mesh: { resource: "mesh", about: "Settings of the whole mesh.", example: { Name: undefined } },
    "ingress-gateway": { resource: "mesh", about: "The listeners of an ingress gateway." },
    "terminating-gateway": { resource: "mesh", about: "The services behind a terminating gateway." },
    "api-gateway": { resource: "mesh", about: "The listeners of an API gateway." },
    "http-route": { resource: "mesh", about: "HTTP routes of an API gateway." },
    "tcp-route": { resource: "mesh", about: "TCP routes of an API gateway." },
    "inline-certificate": { resource: "mesh", about: "An API gateway's certificate, with its key." },
    "file-system-certificate": { resource: "mesh", about: "The paths of an API gateway's certificate and key." },
    "jwt-provider": { resource: "mesh", about: "An issuer of JSON Web Tokens." },
    "exported-services": { resource: "mesh", about: "The services that peers may see.", example: { Name: "default" } },
    "sameness-group": { resource: "mesh", about: "Peers and partitions whose services are interchangeable." },
    "control-plane-request-limit": { resource: "operator", about: "Limits on requests from each address." },
    "rate-limit": { resource: "operator", about: "Limits on requests to the servers.", example: { Name: "global" } },
  }),
);

/** @param {string} kind
 * @param {string} name
 * @returns {Permission} */
export function needsFor(kind, name) {
  const resource = KINDS.get(kind)?.resource ?? "operator";
  return ["mesh", "operator"].includes(resource) ? [resource] : [resource, name];
}

/** The only entry of the kind "mesh" has no field for its name.
 * @param {ConfigEntry} entry */
export const nameOf = (entry) => entry.Name ?? entry.Kind;
