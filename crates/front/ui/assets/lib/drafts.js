// Unsaved edits. They survive a visit to a different view and a new login, and closing the tab asks first.

import { route } from "./router.js";
import { Store } from "./store.js";

/** @type {Store<Map<string, any>>} */
const drafts = new Store(new Map());

addEventListener("beforeunload", (event) => {
  if (drafts.value.size) event.preventDefault();
});

/** A hook: the draft with this name in the current section, and a function that replaces or discards it.
 * @template T
 * @param {string} name
 * @returns {[T | undefined, (draft?: T) => void]} */
export function useDraft(name) {
  const id = JSON.stringify([route.value.datacenter, route.value.section, name]);
  const all = drafts.use();
  return [
    all.get(id),
    (draft) => {
      if (draft === undefined) all.delete(id);
      else all.set(id, draft);
      drafts.set(all);
    },
  ];
}
