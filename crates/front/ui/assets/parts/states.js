// What a page shows while it is loading, empty, forbidden or failing.

import { isConnectOff, token } from "../lib/api.js";
import { time } from "../lib/format.js";
import { freshAt, isOutdated } from "../lib/live.js";
import { link } from "../lib/router.js";
import { settings } from "../lib/settings.js";
import { html } from "../lib/view.js";
import { Icon } from "./icon.js";
import { Copyable, Notice } from "./layout.js";

export const loginLink = () => link("login", { next: location.pathname + location.search });

/** @param {{icon: string, title: string, command?: string, children?: View}} props */
export const Message = ({ icon, title, command, children }) => html`
  <div class="card message ${icon}">
    <${Icon} name=${icon} />
    <h2>${title}</h2>
    ${children && html`<p>${children}</p>`}
    ${command && html`<${Copyable} text=${command} />`}
  </div>
`;

/** With ACLs, lists leave out what is forbidden, and don't say so to a visitor without a token.
 * @param {Parameters<typeof Message>[0]} props */
export const Empty = ({ children, ...rest }) => html`
  <${Message} ...${rest}>
    ${children}
    ${
      settings.ACLsEnabled &&
      !token.value &&
      html`
        <br />
        ACLs may hide some. <a href=${loginLink()}>Log in</a> to see more.
      `
    }
  <//>
`;

/** @param {{error: NonNullable<Live<unknown>["error"]>}} props */
function Failure({ error: { status, message } }) {
  if (isConnectOff({ status, message }))
    return html`
      <${Message} icon="connect" title="Connect is off" command="connect { enabled = true }">
        It gives services certificates, and decides which may reach which. To turn it on, add this to the configuration of every server.
      <//>
    `;
  if (status === 404) return html`<${Message} icon="search" title="Not found">${message}<//>`;
  if (status !== 403)
    return html`
      <${Message} icon="critical" title="Could not load this">
        ${message}
        <br />
        Retrying…
      <//>
    `;
  return html`
    <${Message} icon="locks" title="Access denied">
      ${message}
      <br />
      <a href=${loginLink()}>${token.value ? "Use a different token" : "Log in"}</a>
    <//>
  `;
}

/** The view of some data, or what stands in for it.
 * @template T
 * @param {Live<T>} live
 * @param {(data: T) => View} view
 * @returns {View} */
export function loaded(live, view) {
  const { data, error, headers } = live;
  // Reads of the state have an index, and the banner gives their age. Cached answers can be much older.
  const isOlderThanBanner = isOutdated(live) && !headers?.has("X-Consul-Index");
  if (data === undefined && error) return html`<${Failure} error=${error} />`;
  if (data === undefined)
    return html`
      <div class="card loading" role="status" aria-label="Loading">
        <i />
        <i />
        <i />
      </div>
    `;
  return html`
    ${(error || isOlderThanBanner) && html`<${Notice} level="warning">As of ${time(freshAt(live))}. ${error?.message}<//>`}
    ${view(data)}
    ${
      headers?.has("X-Consul-Results-Filtered-By-ACLs") &&
      html`<p class="muted">ACLs hide some entries from this token.</p>`
    }
  `;
}

/** Two answers as one, which is there when both are.
 * @template A, B
 * @param {Live<A>} first
 * @param {Live<B>} second
 * @returns {Live<A>} */
export const both = (first, second) => ({
  ...(second.error && !first.error ? second : first),
  data: second.data === undefined ? undefined : first.data,
});
