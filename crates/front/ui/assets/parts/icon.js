// Line icons on a grid of 24. Each status has a shape of its own, so that none depends on colour.

import { html } from "../lib/view.js";

const CIRCLE = "M3 12a9 9 0 1 0 18 0 9 9 0 1 0-18 0";

/** @type {Record<string, string>} */
const PATHS = {
  passing: `${CIRCLE}m5 .5 3 3 5-6`,
  warning: "M12 3.5 2.5 20h19zM12 10v4m0 3v.1",
  critical: "M8 3h8l5 5v8l-5 5H8l-5-5V8zm1 6 6 6m0-6-6 6",
  maintenance: "M4 4h16v16H4zm6 5v6m4-6v6",
  unknown: `${CIRCLE}m5 0h8`,
  home: "M3 12h4l3-7 4 14 3-7h4",
  timeline: `${CIRCLE}m9-5v5l3 2`,
  services: "M12 3 4 7.5v9l8 4.5 8-4.5v-9zM4 7.5l8 4.5 8-4.5M12 12v9",
  nodes: "M3 5h18v11H3zm5 15h8m-4-4v4",
  connect: "M4 8h16m-4-4 4 4-4 4m4 4H4m4-4-4 4 4 4",
  keys: "M3 15a5 5 0 1 0 10 0 5 5 0 1 0-10 0m8.5-3.5L20 3m-3 3 3 3",
  locks: "M5 11h14v10H5zm3 0V7a4 4 0 0 1 8 0v4",
  servers: "M4 4h16v6H4zm0 10h16v6H4zM8 7h.1M8 17h.1",
  datacenters: `${CIRCLE}h18M12 3c-5 5-5 13 0 18 5-5 5-13 0-18`,
  access: "M12 3 4 6v6c0 4 3 7.5 8 9 5-1.5 8-5 8-9V6z",
  databases: "M4 6c0-4 16-4 16 0s-16 4-16 0v12c0 4 16 4 16 0V6M4 12c0 4 16 4 16 0",
  grids: "M2 9h6v6H2zm14-6h6v6h-6zm0 12h6v6h-6zM8 12h4m4-6h-4v12h4",
  actors: "M3 5h18v14H3zm0 1 9 7 9-7",
  folder: "M3 5h6l2 3h10v11H3z",
  file: "M6 3h8l5 5v13H6zm7 0v6h6",
  search: "M4 11a7 7 0 1 0 14 0 7 7 0 1 0-14 0m12 5 5 5",
  copy: "M9 9h11v11H9zM5 15H4V4h11v1",
  menu: "M4 6h16M4 12h16M4 18h16",
  next: "m9 6 6 6-6 6",
};

/** @param {{name: string}} props */
export const Icon = ({ name }) =>
  html`<svg class="icon" viewBox="0 0 24 24" aria-hidden="true"><path d=${PATHS[name]} /></svg>`;

/** @param {{level: Level, children?: View}} props */
export const Status = ({ level, children }) => html`
  <span class="status ${level}">
    <${Icon} name=${level} />
    ${children ?? level}
  </span>
`;
