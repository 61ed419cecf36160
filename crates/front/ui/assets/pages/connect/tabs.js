// The heading and tabs that the pages about service identities share.

import { link } from "../../lib/router.js";
import { html } from "../../lib/view.js";
import { Heading } from "../../parts/layout.js";

const TABS = {
  intentions: "Intentions",
  graph: "Graph",
  check: "Check a connection",
  config: "Config entries",
  envoys: "Envoys",
  ca: "Certificate authority",
};

/** The children are the page's actions.
 * @param {{current: keyof typeof TABS, children?: View}} props */
export const Tabs = ({ current, children }) => html`
  <${Heading} title="Connect">${children}<//>
  <nav class="tabs" aria-label="Connect">
    ${Object.entries(TABS).map(
      ([tab, title]) => html`<a href=${link(`connect/${tab}`)} aria-current=${tab === current && "page"}>${title}</a>`,
    )}
  </nav>
`;
