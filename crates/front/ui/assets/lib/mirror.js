// A copy of one prefix or service, kept current with the events of /v1/changes.

import { parseJson } from "./api.js";

/** @param {string} node
 * @param {string} id */
const instanceId = (node, id) => `${node}\0${id}`.toLowerCase();

export class Mirror {
  /** Where to resume; empty before the first snapshot. */
  eventId = "";
  /** Whether ACLs hide some entries. */
  isFiltered = false;
  /** @type {Map<string, unknown>} */
  #rows = new Map();

  /** Applies the answer to a long poll, and returns whether the list may have changed.
   * @param {string} text */
  apply(text) {
    const event = /^event: (snapshot|change|progress)\nid: (.+)\ndata: (.+)\n\n/m.exec(text);
    if (!event) throw new Error("The answer has no event.");
    const [, name, id, data] = event;
    const { Prefixes, Services } = parseJson(data);
    if (name === "snapshot") this.#rows.clear();
    for (const { Deleted, Written } of Prefixes) {
      for (const key of Deleted) this.#rows.delete(key);
      for (const row of Written) this.#rows.set(row.Key, row);
    }
    for (const { Deleted, Written } of Services) {
      for (const { Node, ServiceID } of Deleted) this.#rows.delete(instanceId(Node, ServiceID));
      for (const row of Written) this.#rows.set(instanceId(row.Node.Node, row.Service.ID), row);
    }
    this.isFiltered = (Prefixes[0] ?? Services[0])?.ResultsFilteredByACLs ?? this.isFiltered;
    this.eventId = id;
    return name !== "progress";
  }

  /** All entries, sorted by key, or by node and id. */
  list() {
    return [...this.#rows.keys()].sort().map((id) => this.#rows.get(id));
  }
}
