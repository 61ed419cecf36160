// Asks what the token may write, in order to hide the other actions. The servers check each request regardless.

import { call, perform } from "./api.js";
import { settings } from "./settings.js";
import { useEffect, useState } from "./view.js";

/** The route takes no more at once. */
const BATCH_MAX = 64;

/** @type {{needs: Permission, answer: (allowed: boolean) => void}[]} */
const waiting = [];

async function askForWaiting() {
  const batch = waiting.splice(0, BATCH_MAX);
  if (!batch.length) return;
  const body = batch.map(({ needs: [Resource, Segment] }) => ({ Resource, Segment, Access: "write" }));
  const answers = await perform(call("POST", "internal/acl/authorize", {}, body)).catch(() => []);
  // In doubt the action is offered: its refusal says why.
  batch.forEach(({ answer }, at) => answer(answers[at]?.Allow ?? true));
}

/** A hook: whether the token may write this.
 * @param {Permission} [needs] */
export function useMayWrite(needs) {
  const [allowed, answer] = useState(!settings.ACLsEnabled || !needs);
  useEffect(() => {
    if (!settings.ACLsEnabled || !needs) return;
    waiting.push({ needs, answer });
    setTimeout(askForWaiting);
  }, [needs?.[0], needs?.[1]]);
  return allowed;
}
