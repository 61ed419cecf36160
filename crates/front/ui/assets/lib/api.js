// Requests to the agent that served the page. The token lives as long as the tab, and travels only in a header.

import { escapePath, fitsInPath, queryString, route } from "./router.js";
import { API_ROOT } from "./settings.js";
import { Store } from "./store.js";

// One proxy may serve several clusters under different prefixes.
const TOKEN_KEY = `quorate-token ${API_ROOT.pathname}`;

export const token = new Store(sessionStorage.getItem(TOKEN_KEY) ?? "");

/** @param {string} secret Empty to log out. */
export function setToken(secret) {
  sessionStorage.setItem(TOKEN_KEY, secret);
  token.set(secret);
}

export class ApiError extends Error {
  /** @param {number} status Zero if there was no answer.
   * @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));

/** Whether the servers refused because `connect.enabled` is off. As in Consul, only the text says so.
 * @param {Live<unknown>["error"]} error */
export const isConnectOff = (error) => error?.status === 500 && error.message.includes("Connect must be enabled");

/** A request to the datacenter in view. That is fixed now, so a confirmed request can't end up in a different one.
 * @param {string} method
 * @param {string} path Below /v1/, not escaped.
 * @param {Query} query
 * @param {unknown} [body] Text and bytes are sent as they are, anything else as JSON.
 * @returns {Call} */
export function call(method, path, query = {}, body) {
  if (!fitsInPath(path)) throw new ApiError(400, `A browser can't request the path ${JSON.stringify(path)}.`);
  const dc = path.startsWith("agent/") ? "" : route.value.datacenter;
  const isRaw = body === undefined || typeof body === "string" || body instanceof Uint8Array;
  return {
    method,
    url: API_ROOT + escapePath(path) + queryString({ dc, ...query }),
    body: isRaw ? /** @type {Call["body"]} */ (body) : JSON.stringify(body),
  };
}

/** Sends a request. Any status counts as an answer.
 * @param {Call} request
 * @param {{signal?: AbortSignal, secret?: string}} options */
export async function send({ method, url, body }, { signal, secret = token.value } = {}) {
  const headers = new Headers(secret ? { "X-Consul-Token": secret } : {});
  try {
    return await fetch(url, { method, body, headers, signal, cache: "no-store", redirect: "error" });
  } catch {
    throw new ApiError(
      0,
      `The agent did not answer.${method === "GET" ? "" : " The request may still have reached it."}`,
    );
  }
}

/** Throws unless the status is a success.
 * @param {Response} response */
export async function checked(response) {
  if (response.ok) return response;
  const type = response.headers.get("Content-Type") ?? "";
  // An HTML page is a proxy's, and says no more than its status.
  const text = type.includes("html") ? "" : (await response.text()).trim();
  const ofTransaction = response.status === 409 && type.includes("json") && JSON.parse(text).Errors?.[0].What;
  throw new ApiError(response.status, ofTransaction || text || `HTTP ${response.status} ${response.statusText}`);
}

/** Parses JSON. A key's flags become a string, because they have 64 bits and a number has 53.
 * @param {string} text
 * @returns {any} */
export const parseJson = (text) => (text ? JSON.parse(text.replace(/("[Ff]lags"\s*:\s*)(\d+)/g, '$1"$2"')) : null);

/** The reverse of `parseJson`, for keys.
 * @param {unknown} value */
export const keysToJson = (value, indent = "") =>
  JSON.stringify(value, null, indent).replace(/("[Ff]lags": ?)"(\d+)"/g, "$1$2");

/** Sends a request, and returns the JSON of a successful answer.
 * @param {Call} request
 * @param {{secret?: string}} [options] */
export const perform = async (request, options) =>
  parseJson(await (await checked(await send(request, options))).text());
