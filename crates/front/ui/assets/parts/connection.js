// Says when the data on the page is stale, and how old it is.
//
// A blocking query is silent both when nothing changes and when nothing can, so a small read is repeated beside it.

import { duration } from "../lib/format.js";
import { freshAt, isOutdated, useLive } from "../lib/live.js";
import { route } from "../lib/router.js";
import { Store } from "../lib/store.js";
import { html, useEffect, useState } from "../lib/view.js";
import { Notice } from "./layout.js";

/** Data this old is reported even if there has been no error yet. */
const SILENCE_MS = 5000;

/** Why the data is stale, or empty. */
export const outage = new Store("");

export function Connection() {
  const { datacenter } = route.value;
  const live = useLive("health/checks/consul", {}, { reportsRepeats: true });
  const [visibleAt, setVisibleAt] = useState(0);
  const [, tick] = useState({});
  useEffect(() => {
    const [timer, shown] = [setInterval(() => tick({}), 1000), () => setVisibleAt(Date.now())];
    document.addEventListener("visibilitychange", shown);
    return () => {
      clearInterval(timer);
      document.removeEventListener("visibilitychange", shown);
    };
  }, []);

  const { error, answeredAt } = live;
  const isSilent = !document.hidden && Date.now() - Math.max(freshAt(live), visibleAt) > SILENCE_MS;
  let trouble = isSilent ? `${datacenter} is slow to answer` : "";
  if (isOutdated(live)) trouble = `${datacenter} has no leader`;
  if (error)
    trouble = error.status === 403 ? "" : error.status ? `${datacenter} does not answer` : "The agent does not answer";
  useEffect(() => outage.set(trouble), [trouble]);

  return (
    trouble &&
    html`
      <${Notice} level=${error || isOutdated(live) ? "critical" : "warning"}>
        <p>
          <strong role="alert">${trouble}.</strong>
          ${answeredAt && ` The data is ${duration(Math.max(1000, Date.now() - freshAt(live)))} old.`}
        </p>
        ${!error && isOutdated(live) && "Writes fail and health is frozen until a majority of its servers is back."}
      <//>
    `
  );
}
