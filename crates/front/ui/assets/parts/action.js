// Every change goes through this dialog: fill in, see the plan and its command, confirm.
//
// An action is fixed when the dialog opens. Live updates behind the dialog don't change what is being confirmed.

import { messageOf, perform } from "../lib/api.js";
import { script } from "../lib/commands.js";
import { useSettled } from "../lib/live.js";
import { useMayWrite } from "../lib/permissions.js";
import { Store } from "../lib/store.js";
import { html, useEffect, useLayoutEffect, useMemo, useRef, useState } from "../lib/view.js";
import { Input } from "./field.js";
import { Copyable, Notice } from "./layout.js";

const TOAST_MS = 4000;

/** @type {Store<Action & {result?: View} | undefined>} */
const pending = new Store(undefined);
const toast = new Store({ text: "" });

/** @param {Action} action */
export const propose = (action) => pending.set(action);
const close = () => pending.set(undefined);
addEventListener("popstate", close);

/** A button that proposes an action, if the token has the permission.
 * @param {string} label
 * @param {Permission | undefined} needs
 * @param {() => Action} action */
export const offer = (label, needs, action, kind = "") =>
  html`<${Button} key=${label} needs=${needs} kind=${kind} onClick=${() => propose(action())}>${label}<//>`;

/** @param {{needs?: Permission, kind?: string, onClick: () => void, children: View}} props */
export const Button = ({ needs, kind, onClick, children }) =>
  useMayWrite(needs) && html`<button class=${kind} onClick=${onClick}>${children}</button>`;

/** Sends requests in turn, and returns the last answer.
 * @param {Call[]} calls */
async function performAll(calls) {
  let answer;
  for (const [at, request] of calls.entries()) {
    try {
      answer = await perform(request);
      if (answer === false) throw new Error("Somebody else wrote this key first, so it was left as it is.");
    } catch (cause) {
      const progress = at ? ` The first ${at} of ${calls.length} requests were carried out.` : "";
      throw new Error(messageOf(cause) + progress, { cause });
    }
  }
  return answer;
}

/** A hook: the plan for what has been filled in.
 * @param {Action} action
 * @param {Values} values */
function usePlan(action, values) {
  const settled = useSettled(values);
  const [state, setState] = useState(/** @type {{values?: Values, plan?: Plan, refusal?: string}} */ ({}));
  useLayoutEffect(() => {
    let isWanted = true;
    (async () => ({ plan: await action.plan(settled) }))()
      .catch((error) => ({ refusal: messageOf(error) }))
      .then((outcome) => isWanted && setState({ ...outcome, values: settled }));
    return () => void (isWanted = false);
  }, [settled]);
  return { ...state, isCurrent: state.values === values };
}

/** @param {{action: Action}} props */
function Form({ action }) {
  const fields = Object.entries(action.fields ?? {});
  const [values, setValues] = useState(Object.fromEntries(fields.map(([name, field]) => [name, field.value ?? ""])));
  const [run, setRun] = useState({ isBusy: false, error: "" });
  const { plan, refusal, isCurrent } = usePlan(action, values);
  const isReady = plan && isCurrent && !run.isBusy;
  const command = useMemo(() => plan && (plan.command ?? script(plan.calls)), [plan]);
  const change = (/** @type {Values} */ changes) => {
    setValues((old) => ({ ...old, ...changes }));
    setRun({ ...run, error: "" });
  };

  const submit = async (/** @type {Event} */ event) => {
    event.preventDefault();
    if (!isReady) return;
    setRun({ isBusy: true, error: "" });
    try {
      const answer = await (plan.run ?? performAll)(plan.calls);
      toast.set({ text: action.success });
      plan.after?.(answer);
      // This opens the dialog again if it was closed meanwhile.
      if (plan.result) pending.set({ ...action, result: plan.result(answer) });
      else if (pending.value === action) close();
    } catch (error) {
      setRun({ isBusy: false, error: messageOf(error) });
      if (pending.value !== action) toast.set({ text: `Failed: ${messageOf(error)}` });
    }
  };

  return html`
    <form onSubmit=${submit}>
      ${action.text && html`<p>${action.text}</p>`}
      ${fields.map(
        ([name, field]) => html`
          <${Input}
            field=${field}
            value=${values[name]}
            set=${(value) => change({ [name]: value })}
          />
        `,
      )}
      ${plan?.preview}
      ${plan && html`<${Copyable} text=${command} disabled=${!isCurrent} />`}
      <div role="alert">
        ${(refusal || run.error) && html`<${Notice} level="critical">${refusal || run.error}<//>`}
      </div>
      <footer>
        <button type="button" onClick=${close}>${run.isBusy ? "Close" : "Cancel"}</button>
        ${(refusal || run.error) && html`<button type="button" onClick=${() => change({})}>Check again</button>`}
        <button class="primary ${action.isDestructive ? "danger" : ""}" disabled=${!isReady}>
          ${run.isBusy ? "Working…" : action.verb}
        </button>
      </footer>
    </form>
  `;
}

/** @param {{action: Action & {result?: View}}} props */
function Dialog({ action }) {
  const dialog = useRef(/** @type {HTMLDialogElement | null} */ (null));
  const { result } = action;
  useLayoutEffect(() => {
    const element = dialog.current;
    element?.showModal();
    // This gives the focus back to the button that opened it.
    return () => element?.close();
  }, []);
  return html`
    <dialog ref=${dialog} aria-labelledby="dialog-title" onClose=${() => pending.value === action && close()}>
      <h2 id="dialog-title">${action.title}</h2>
      ${
        result
          ? html`
              <form method="dialog">
                ${result}
                <footer><button type="button" onClick=${close}>Close</button></footer>
              </form>
            `
          : html`<${Form} action=${action} />`
      }
    </dialog>
  `;
}

/** Where the dialog and the report of its success appear. */
export function Overlays() {
  const [action, message] = [pending.use(), toast.use()];
  useEffect(() => {
    const timer = setTimeout(() => message.text && toast.set({ text: "" }), TOAST_MS);
    return () => clearTimeout(timer);
  }, [message]);
  return html`
    ${action && html`<${Dialog} key=${action} action=${action} />`}
    <div role="status">
      ${message.text && html`<div class="toast">${message.text}</div>`}
    </div>
  `;
}
