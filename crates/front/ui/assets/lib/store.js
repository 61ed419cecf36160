// A value that several components share.

import { useLayoutEffect, useState } from "./view.js";

/** @template T */
export class Store {
  /** @type {Set<() => void>} */
  #listeners = new Set();

  /** @param {T} value */
  constructor(value) {
    this.value = value;
  }

  /** @param {T} value */
  set(value) {
    this.value = value;
    for (const listener of this.#listeners) listener();
  }

  /** A hook: returns the value, and redraws the component when it changes. */
  use() {
    const [, redraw] = useState({});
    useLayoutEffect(() => {
      const listener = () => redraw({});
      this.#listeners.add(listener);
      return () => void this.#listeners.delete(listener);
    }, []);
    return this.value;
  }
}
