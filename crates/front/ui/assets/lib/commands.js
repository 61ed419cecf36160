// Actions as shell commands. They never contain the token: they take it from CONSUL_HTTP_TOKEN.

import { fromText, toBase64 } from "./bytes.js";
import { route } from "./router.js";
import { settings } from "./settings.js";

/** One word of a command. Control characters are escaped, because a terminal acts on them when they are pasted.
 * @param {string} word */
export function quote(word) {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word)) return word;
  if (!/\p{C}/u.test(word)) return `'${word.replaceAll("'", "'\\''")}'`;
  const escape = (/** @type {string} */ character) =>
    Array.from(fromText(character), (byte) => `\\${byte.toString(8).padStart(3, "0")}`).join("");
  return `$'${word.replace(/[\p{C}'\\!]/gu, (character) => (character === "\n" ? "\\n" : escape(character)))}'`;
}

/** A command for the local agent.
 * @param {string} name Such as "kv put".
 * @param {string[]} flags
 * @param {string[]} words */
export function agentCommand(name, flags = [], words = []) {
  const separator = words.some((word) => word.startsWith("-")) ? ["--"] : [];
  return ["quorate", name, ...[...flags, ...separator, ...words].map(quote)].join(" ");
}

/** A command for the datacenter in view.
 * @type {typeof agentCommand} */
export const command = (name, flags = [], words = []) =>
  agentCommand(name, [`-datacenter=${route.value.datacenter}`, ...flags], words);

/** For requests that have no command of their own.
 * @param {Call} request */
export function curl({ method, url, body }) {
  const header = settings.ACLsEnabled ? ' -H "X-Consul-Token: $CONSUL_HTTP_TOKEN"' : "";
  const start = `curl -X ${method}${header} ${quote(url)}`;
  if (body instanceof Uint8Array) return `echo ${toBase64(body)} | base64 -d | ${start} --data-binary @-`;
  return body === undefined ? start : `${start} --data-raw ${quote(body)}`;
}
