// Preact and htm. Whatever goes into a template's hole is text, an attribute or a component, never markup.

import htm from "../vendor/htm.js";
import { h } from "../vendor/preact.js";

export { render } from "../vendor/preact.js";
export { useEffect, useErrorBoundary, useLayoutEffect, useMemo, useRef, useState } from "../vendor/hooks.js";

export const html = /** @type {(parts: TemplateStringsArray, ...holes: Hole[]) => View} */ (htm.bind(h));
