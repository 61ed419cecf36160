// What the agent wrote into the page. Addresses derive from this script's own, so a proxy's path prefix is kept.

/** @type {Settings} */
export const settings = JSON.parse(
  document.querySelector("meta[name=quorate-settings]")?.getAttribute("content") ?? "",
);

// A bookmark may have a proxy's user and password, which `fetch` refuses.
export const UI_ROOT = new URL(new URL("../../", import.meta.url).pathname, location.origin);
export const API_ROOT = new URL(settings.API, UI_ROOT);
