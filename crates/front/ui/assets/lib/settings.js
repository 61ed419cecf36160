// What the agent wrote into the page. Addresses derive from this script's own, so a proxy's path prefix is kept.

/** @type {Settings} */
export const settings = JSON.parse(
  document.querySelector("meta[name=quorate-settings]")?.getAttribute("content") ?? "",
);

export const UI_ROOT = new URL("../../", import.meta.url);
export const API_ROOT = new URL(settings.API, UI_ROOT);
