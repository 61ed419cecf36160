// The navigation, with the choice of datacenter and theme. On a phone it folds into a menu.

import { byName } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { go, link, route } from "../lib/router.js";
import { UI_ROOT, settings } from "../lib/settings.js";
import { html, useEffect, useLayoutEffect, useState } from "../lib/view.js";
import { Input } from "./field.js";
import { Icon } from "./icon.js";

const THEME_KEY = "quorate-theme";

function Theme() {
  const [theme, setTheme] = useState(localStorage.getItem(THEME_KEY) ?? "");
  useLayoutEffect(() => {
    localStorage.setItem(THEME_KEY, theme);
    document.documentElement.style.colorScheme = theme;
  }, [theme]);
  const options = [
    ["", "System"],
    ["light", "Light"],
    ["dark", "Dark"],
  ];
  return html`<${Input} field=${{ label: "Theme", type: "one", options }} value=${theme} set=${setTheme} />`;
}

function DatacenterChoice() {
  const { datacenter, section } = route.value;
  /** @type {Live<string[]>} */
  const { data = [] } = useLive("catalog/datacenters", { dc: "" }, { everyMs: 5000 });
  const options = [...new Set([...data, datacenter, settings.Datacenter])].sort(byName).map((name) => [name, name]);
  return html`
    <${Input}
      field=${{ label: "Datacenter", type: "one", options }}
      value=${datacenter}
      set=${(name) => go(link(section, {}, name))}
    />
  `;
}

/** @param {{groups: Page[][], current?: Page, children: View}} props */
export function Sidebar({ groups, current, children }) {
  const [isOpen, setOpen] = useState(false);
  useEffect(() => setOpen(false), [route.value]);
  const item = (/** @type {Page} */ page) => html`
    <li>
      <a href=${link(page.section)} aria-current=${page === current && "page"}>
        <${Icon} name=${page.title.toLowerCase()} />
        ${page.title}
      </a>
    </li>
  `;
  return html`
    <header class="sidebar ${isOpen ? "open" : ""}" onKeyDown=${(event) => event.key === "Escape" && setOpen(false)}>
      <a class="skip" href="#main">Skip to content</a>
      <div class="brand">
        <a href=${link("")}>
          <img src="${UI_ROOT.pathname}assets/icon.svg" alt="" width="28" height="28" />
          Quorate
        </a>
        <span class="tag">${route.value.datacenter}</span>
        <button aria-label="Menu" aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>
          <${Icon} name="menu" />
        </button>
      </div>
      <${DatacenterChoice} />
      <nav aria-label="Pages">
        ${groups.map(
          (group) => html`
            <ul>
              ${group.map(item)}
            </ul>
          `,
        )}
      </nav>
      <div class="foot">
        ${children}
        <${Theme} />
        <p class="muted clipped">${settings.NodeName} · ${settings.Version}</p>
      </div>
    </header>
  `;
}
