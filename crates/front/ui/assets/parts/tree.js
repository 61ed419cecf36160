// Cards joined into a tree. It is nested lists, so it reads in order without the picture, and fits a phone.

import { html } from "../lib/view.js";

/** Draws every item once, even those in a ring and those whose parent is unknown.
 * @template {{Name: string}} T
 * @param {T[]} items
 * @param {(item: T) => string | null | undefined} parentOf
 * @param {(item: T) => View} card
 * @param {(item: T) => boolean} isCutOff Whether the line to its parent is broken. */
export function tree(items, parentOf, card, isCutOff) {
  const byName = new Map(items.map((item) => [item.Name, item]));
  const children = Map.groupBy(items, parentOf);
  const drawn = new Set();
  /** @type {(item: T) => View} */
  const branch = (item) => {
    drawn.add(item);
    const below = (children.get(item.Name) ?? []).filter((child) => !drawn.has(child));
    return html`
      <li key=${item.Name} class=${isCutOff(item) ? "broken" : ""}>
        ${card(item)}${
          below.length > 0 &&
          html`
            <ul>
              ${below.map(branch)}
            </ul>
          `
        }
      </li>
    `;
  };
  const rootOf = (/** @type {T} */ item) => {
    for (const seen = new Set(); !seen.has(item); item = byName.get(parentOf(item) ?? "") ?? item) seen.add(item);
    return item;
  };
  return html`
    <div class="canvas" tabindex="0">
      <ul class="tree">
        ${items.map((item) => !drawn.has(item) && branch(rootOf(item)))}
      </ul>
    </div>
  `;
}
