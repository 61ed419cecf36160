// The address is the state of the view: UI_ROOT/DATACENTER/SECTION/REST?QUERY, as in Consul.

import { UI_ROOT, settings } from "./settings.js";
import { Store } from "./store.js";

/** @param {string} segment */
function decode(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/** @returns {Route} */
function parse() {
  // Before version 1.2, Consul had the path after a "#".
  const path = location.hash.startsWith("#/")
    ? location.hash.slice(2)
    : location.pathname.slice(UI_ROOT.pathname.length);
  const [datacenter, section = "", ...rest] = path.split("/").map(decode);
  return { datacenter: datacenter || settings.Datacenter, section, rest, query: new URLSearchParams(location.search) };
}

export const route = new Store(parse());

/** @param {Query} query Entries without a value are left out. */
export function queryString(query) {
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== "");
  return given.length ? `?${new URLSearchParams(given.map(([name, value]) => [name, String(value)]))}` : "";
}

/** Whether a name can be in a path without a browser or proxy changing it, or the agent refusing it.
 * @param {string} name */
export const fitsInPath = (name) => !/^\/|\/\/|(^|\/)\.\.?(\/|$)|(?! )[\p{C}\p{Z}]/u.test(name);

/** @param {string} path */
export const escapePath = (path) => path.split("/").map(encodeURIComponent).join("/");

/** The address of a view.
 * @param {string} path
 * @param {Query} query */
export function link(path, query = {}, datacenter = route.value.datacenter) {
  return `${UI_ROOT.pathname}${encodeURIComponent(datacenter)}/${escapePath(path)}${queryString(query)}`;
}

/** The address of something with a name of its own, such as a service.
 * @param {string} section
 * @param {string} name
 * @param {Query} query */
export function linkTo(section, name, query = {}, datacenter = route.value.datacenter) {
  const isSegment = fitsInPath(name) && !name.includes("/");
  return isSegment ? link(`${section}/${name}`, query, datacenter) : link(section, { name, ...query }, datacenter);
}

/** The reverse of `linkTo`. */
export const routeName = () => route.value.query.get("name") ?? route.value.rest[0] ?? "";

/** @param {string} key */
export const linkToKey = (key) => (fitsInPath(key) ? link(`kv/${key}/edit`) : link("kv", { key }));

/** @param {string} folder */
export const linkToFolder = (folder) => (fitsInPath(folder) ? link(`kv/${folder}`) : link("kv", { folder }));

/** @param {string} name */
export const parameter = (name) => route.value.query.get(name) ?? "";

/** @param {string} address */
export function go(address) {
  history.pushState(null, "", address);
  route.set(parse());
  scrollTo(0, 0);
}

/** Like `go`, without a new entry in the history.
 * @param {string} address */
export function replace(address) {
  history.replaceState(null, "", address);
  route.set(parse());
}

/** Changes parameters of the current view. Lists go back to their first page.
 * @param {Query} changes */
export function setParameters(changes) {
  const query = { ...Object.fromEntries(route.value.query), page: "", ...changes };
  replace(location.pathname + queryString(query) + location.hash);
}

/** Follows the UI's own links without loading the page again. */
export function startRouter() {
  addEventListener("popstate", () => route.set(parse()));
  addEventListener("click", (event) => {
    const address = /** @type {Element} */ (event.target).closest("a:not([target])")?.getAttribute("href");
    if (!address?.startsWith(UI_ROOT.pathname) || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey)
      return;
    event.preventDefault();
    go(address);
  });
}
