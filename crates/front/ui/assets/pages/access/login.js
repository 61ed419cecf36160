// Logging in by token or OIDC, and out again.

import { call, messageOf, perform, setToken, token } from "../../lib/api.js";
import { toBase64 } from "../../lib/bytes.js";
import { useLive } from "../../lib/live.js";
import { link, parameter, replace, route } from "../../lib/router.js";
import { UI_ROOT, settings } from "../../lib/settings.js";
import { html, useState } from "../../lib/view.js";
import { Input } from "../../parts/field.js";
import { Heading, Notice } from "../../parts/layout.js";
import { loginLink } from "../../parts/states.js";

/** The address that Consul's UI has the provider return to. */
const CALLBACK = new URL("oidc/callback", UI_ROOT);
const PENDING_KEY = "quorate-oidc";
/** Has the secret and datacenter of a token that this tab's login created, and that logging out deletes. */
const CREATED_KEY = "quorate-oidc-token";
/** An expired token must not get in the way of a new one. */
const ANONYMOUS = { secret: "anonymous" };

let oidcError = "";

/** Where to go after the login. Anybody can write a link, so only the UI's own addresses count. */
function destination() {
  const next = parameter("next");
  return next.startsWith(UI_ROOT.pathname) ? next : link("");
}

/** @param {string} secret */
async function logInWithToken(secret) {
  if (!/^[ -~]+$/.test(secret)) throw new Error("Enter the token's secret ID.");
  await perform(call("GET", "acl/token/self", { stale: true }), { secret });
  setToken(secret);
  replace(destination());
}

/** @param {string} AuthMethod */
async function startOidc(AuthMethod) {
  const ClientNonce = toBase64(crypto.getRandomValues(new Uint8Array(18)));
  const request = call("POST", "acl/oidc/auth-url", {}, { AuthMethod, ClientNonce, RedirectURI: CALLBACK.href });
  const provider = new URL((await perform(request, ANONYMOUS)).AuthURL);
  if (!["https:", "http:"].includes(provider.protocol)) throw new Error("The provider's address is not a web address.");
  const login = { AuthMethod, ClientNonce, State: provider.searchParams.get("state") };
  sessionStorage.setItem(PENDING_KEY, JSON.stringify({ login, dc: route.value.datacenter, next: destination() }));
  location.assign(provider);
}

/** Completes the login if the provider has just sent the browser back. */
export async function finishOidc() {
  if (location.pathname !== CALLBACK.pathname) return;
  const { login, dc = settings.Datacenter, next } = JSON.parse(sessionStorage.getItem(PENDING_KEY) ?? "{}");
  sessionStorage.removeItem(PENDING_KEY);
  try {
    if (login?.State !== parameter("state")) throw new Error("This login was not started in this tab. Try again.");
    const Code = parameter("code");
    if (!Code) throw new Error(`The provider refused: ${parameter("error_description") || parameter("error")}`);
    const { SecretID } = await perform(call("POST", "acl/oidc/callback", { dc }, { ...login, Code }), ANONYMOUS);
    sessionStorage.setItem(CREATED_KEY, JSON.stringify({ secret: SecretID, dc }));
    setToken(SecretID);
    replace(next);
  } catch (error) {
    oidcError = messageOf(error);
    replace(link("login", { next }, dc));
  }
}

function logOut() {
  const { secret, dc } = JSON.parse(sessionStorage.getItem(CREATED_KEY) ?? "{}");
  sessionStorage.removeItem(CREATED_KEY);
  // If this fails, the only copy of the secret is gone all the same.
  if (secret) perform(call("POST", "acl/logout", { dc }), { secret }).catch(() => {});
  setToken("");
}

export function Login() {
  /** @type {Live<{Name: string, DisplayName: string}[]>} */
  const methods = useLive("acl/login-methods", {}, { everyMs: 10_000 });
  const [secret, setSecret] = useState("");
  const [error, setError] = useState(oidcError);
  oidcError = "";
  const fail = (/** @type {unknown} */ cause) => setError(messageOf(cause));
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault();
    logInWithToken(secret.trim()).catch(fail);
  };
  return html`
    <${Heading} title="Log in" />
    <form class="card form narrow" onSubmit=${submit}>
      <${Input} field=${{ label: "Token", type: "password" }} value=${secret} set=${setSecret} />
      <p class="muted">The token is kept in this tab only, until you close it or log out.</p>
      <div role="alert">
        ${error && html`<${Notice} level="critical">${error}<//>`}
      </div>
      <button class="primary">Log in</button>
      ${methods.data?.map(
        ({ Name, DisplayName }) => html`
          <button type="button" onClick=${() => startOidc(Name).catch(fail)}>
            Continue with ${DisplayName || Name}
          </button>
        `,
      )}
    </form>
  `;
}

/** Who is logged in. */
export function Account() {
  /** @type {Live<AclObject>} */
  const { data, error } = useLive(token.value && "acl/token/self", {}, { everyMs: 10_000 });
  if (!token.value) return route.value.section !== "login" && html`<a class="button" href=${loginLink()}>Log in</a>`;
  const name = error?.status === 403 ? "The token is not valid here" : data?.Description || data?.AccessorID;
  return html`
    <p class="muted clipped" title=${name}>${name}</p>
    <button onClick=${logOut}>Log out</button>
  `;
}
