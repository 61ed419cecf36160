// The CA of the services: its trust domain, roots and configuration.

import { download } from "../../lib/bytes.js";
import { duration, time } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { html } from "../../lib/view.js";
import { Status } from "../../parts/icon.js";
import { Facts, Section, code } from "../../parts/layout.js";
import { Message, loaded } from "../../parts/states.js";
import { table } from "../../parts/table.js";
import { Tabs } from "./tabs.js";

/** Thirty days leave time to plan a rotation. */
const EXPIRES_SOON_MS = 30 * 86_400_000;

/** The settings whose values are shown. Any other may be a key, or a token that came with a snapshot of Consul. */
const PUBLIC = /^((Leaf|Intermediate|Root)CertTTL|RotationPeriod|PrivateKey(Type|Bits)|CSRMax(PerSecond|Concurrent))$/i;

/** A hook: the roots, which need no permission.
 * @returns {Live<CaRoots>} */
export const useRoots = () => useLive("connect/ca/roots", {}, { blocking: true });

/** @param {CaRoot} root */
function expiry({ NotAfter }) {
  const leftMs = Date.parse(NotAfter) - Date.now();
  const level = leftMs <= 0 ? "critical" : leftMs < EXPIRES_SOON_MS ? "warning" : "passing";
  return html`
    <div>
      <${Status} level=${level}>${leftMs > 0 ? `in ${duration(leftMs)}` : "expired"}<//>
      <p class="muted">${time(NotAfter)}</p>
    </div>
  `;
}

/** @param {CaRoot[]} roots */
const rootTable = (roots) =>
  table(
    roots.toSorted((a, b) => Number(b.Active) - Number(a.Active)),
    (root) => root.ID,
    {
      Root: (root) => html`${root.Name}<p class="muted">${code(root.ID)}</p>`,
      Role: (root) => (root.Active ? html`<span class="tag accent">active</span>` : "replaced"),
      Key: (root) => `${root.PrivateKeyType.toUpperCase()} ${root.PrivateKeyBits}`,
      Expires: expiry,
    },
  );

function Configuration() {
  /** @type {Live<{Provider: string, Config: Record<string, unknown> | null}>} */
  const live = useLive("connect/ca/configuration", {}, { everyMs: 5000 });
  if (live.error?.status === 403)
    return html`<p class="muted">Reading it needs ${code("operator:write")}, because it can hold a private key.</p>`;
  return loaded(live, ({ Provider, Config }) => {
    const given = Object.entries(Config ?? {}).filter(([, value]) => value !== "" && value !== null);
    const shown = given.map(([name, value]) => [
      name,
      PUBLIC.test(name.replaceAll("_", "")) ? String(value) : "(hidden)",
    ]);
    return html`<${Facts} of=${[["Provider", Provider], ...shown]} />`;
  });
}

/** @param {CaRoots} ca */
function details({ TrustDomain, Roots }) {
  if (!Roots?.length)
    return html`<${Message} icon="connect" title="No root yet">The leader creates one, or copies it from the primary datacenter.<//>`;
  const save = () => download("roots.pem", Roots.map((root) => `${root.RootCert.trim()}\n`).join(""));
  return html`
    <${Facts} of=${[["Trust domain", code(TrustDomain)]]} />
    <${Section} title="Trusted roots" actions=${html`<button onClick=${save}>Download</button>`}>${rootTable(Roots)}<//>
    <${Section} title="Configuration"><${Configuration} /><//>
  `;
}

export const Authority = () => html`
  <${Tabs} current="ca" />
  ${loaded(useRoots(), details)}
`;
