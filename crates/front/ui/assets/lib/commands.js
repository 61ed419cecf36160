// Actions as shell commands. They never contain the token: they take it from CONSUL_HTTP_TOKEN.

import { fromText, toBase64 } from "./bytes.js";
import { route } from "./router.js";
import { API_ROOT, settings } from "./settings.js";

/** One word of a command. Control characters are escaped, because a terminal acts on them when they are pasted.
 * @param {string} word */
export function quote(word) {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word)) return word;
  if (!/\p{C}/u.test(word)) return `'${word.replaceAll("'", "'\\''")}'`;
  const escape = (/** @type {string} */ character) =>
    Array.from(fromText(character), (byte) => `\\${byte.toString(8).padStart(3, "0")}`).join("");
  return `$'${word.replace(/[\p{C}'\\!]/gu, (character) => (character === "\n" ? "\\n" : escape(character)))}'`;
}

/** A command for the agent that served the page, wherever the shell's own settings point.
 * @param {string} name Such as "kv put".
 * @param {string[]} flags
 * @param {string[]} words */
export function agentCommand(name, flags = [], words = []) {
  const separator = words.some((word) => word.startsWith("-")) ? ["--"] : [];
  const address = `-http-addr=${new URL("..", API_ROOT).href.slice(0, -1)}`;
  return ["quorate", name, ...[address, ...flags, ...separator, ...words].map(quote)].join(" ");
}

/** A command for the datacenter in view.
 * @type {typeof agentCommand} */
export const command = (name, flags = [], words = []) =>
  agentCommand(name, [`-datacenter=${route.value.datacenter}`, ...flags], words);

/** @param {Call} request */
function curl({ method, url, body }) {
  const header = settings.ACLsEnabled ? ' -H "X-Consul-Token: $CONSUL_HTTP_TOKEN"' : "";
  const send = `curl -sSf -X ${method}${header} ${quote(url)}`;
  // A failed check-and-set has the status 200.
  const check = url.startsWith(`${API_ROOT}kv/`) ? " | grep -x true" : "";
  if (body === undefined) return send + check;
  // Only the shell's own commands take arguments of any length.
  const source = typeof body === "string" ? `printf %s ${quote(body)}` : `echo ${toBase64(body)} | base64 -d`;
  return `${source} | ${send} --data-binary @-${check}`;
}

/** For requests that have no command of their own. It stops at the first one that fails.
 * @param {Call[]} calls */
export const script = (calls) => calls.map(curl).join(" &&\n");
