// The pages, and the frame around them.

import { messageOf, token } from "./lib/api.js";
import { link, route, startRouter } from "./lib/router.js";
import { UI_ROOT, settings } from "./lib/settings.js";
import { html, render, useErrorBoundary, useLayoutEffect, useRef } from "./lib/view.js";
import { Access } from "./pages/access/browser.js";
import { Account, Login, finishOidc } from "./pages/access/login.js";
import { Actors } from "./pages/actors.js";
import { Nodes } from "./pages/catalog/nodes.js";
import { Services } from "./pages/catalog/services.js";
import { Connect } from "./pages/connect/browser.js";
import { Databases } from "./pages/databases/clusters.js";
import { Datacenters } from "./pages/datacenters.js";
import { Grids } from "./pages/grids.js";
import { Home } from "./pages/home/overview.js";
import { Keys } from "./pages/keys/browser.js";
import { Locks } from "./pages/locks.js";
import { Servers } from "./pages/servers.js";
import { TimelinePage } from "./pages/timeline.js";
import { Overlays } from "./parts/action.js";
import { Connection } from "./parts/connection.js";
import { Heading } from "./parts/layout.js";
import { Sidebar } from "./parts/sidebar.js";
import { Message } from "./parts/states.js";

/** @type {Page[][]} */
const GROUPS = [
  [
    { section: "", title: "Home", view: Home },
    { section: "timeline", title: "Timeline", view: TimelinePage },
    { section: "services", title: "Services", view: Services },
    { section: "nodes", title: "Nodes", view: Nodes },
    { section: "connect", title: "Connect", view: Connect },
    { section: "kv", title: "Keys", view: Keys },
    { section: "locks", title: "Locks", view: Locks },
  ],
  [
    { section: "servers", title: "Servers", view: Servers },
    { section: "datacenters", title: "Datacenters", view: Datacenters },
    { section: "acls", title: "Access", view: Access },
  ],
  [
    { section: "databases", title: "Databases", view: Databases },
    { section: "grids", title: "Grids", view: Grids },
    { section: "actors", title: "Actors", view: Actors },
  ],
];

/** Consul has its servers under "overview", and a section for intentions. */
const UNLISTED = new Map([
  ["overview", Servers],
  ["intentions", Connect],
  ["login", settings.ACLsEnabled ? Login : Access],
]);

const NotFound = () => html`
  <${Heading} title="Not found" />
  <${Message} icon="search" title="There is no such page"><a href=${link("")}>Go to the overview</a><//>
`;

/** A fault in one page leaves the navigation working.
 * @param {{view: () => View}} props */
function Guarded({ view }) {
  const [error] = useErrorBoundary((cause) => console.error(cause));
  return error ? html`<${Message} icon="critical" title="This page failed">${messageOf(error)}<//>` : html`<${view} />`;
}

function App() {
  const { datacenter, section, rest, query } = route.use();
  const page = GROUPS.flat().find((it) => it.section === section);
  const names = ["name", "key", "folder", "node", "id", "recovery"].map((name) => query.get(name));
  const key = JSON.stringify([datacenter, section, rest, names, token.use()]);
  const shown = useRef(key);
  useLayoutEffect(() => {
    // Keyboards and screen readers go on at the new page.
    if (shown.current !== key) document.getElementById("main")?.focus({ preventScroll: true });
    shown.current = key;
  }, [key]);
  return html`
    <${Sidebar} groups=${GROUPS} current=${page}>
      ${settings.ACLsEnabled && html`<${Account} />`}
    <//>
    <main id="main" tabindex="-1">
      <${Connection} />
      <${Guarded} key=${key} view=${page?.view ?? UNLISTED.get(section) ?? NotFound} />
    </main>
    <${Overlays} />
  `;
}

/** @param {KeyboardEvent} event */
function searchOnSlash(event) {
  const search = document.querySelector("input[type=search]");
  const isTyping = /** @type {Element} */ (event.target).closest("input, textarea, select, dialog");
  if (event.key !== "/" || isTyping || !(search instanceof HTMLElement)) return;
  event.preventDefault();
  search.focus();
}

// A relative address would be resolved again after each navigation.
document.querySelector("link[rel=icon]")?.setAttribute("href", `${UI_ROOT.pathname}assets/icon.svg`);
addEventListener("keydown", searchOnSlash);
startRouter();
await finishOidc();
render(html`<${App} />`, /** @type {Element} */ (document.getElementById("app")));
