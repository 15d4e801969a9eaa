// Buttons that send requests. Each is disabled until its answer has come.
// @ts-check
import { html } from "./ui.js";
import { useAnswer } from "./answer.js";

/**
 * useAction returns whether an action is running, and a function that starts it unless it is. If the question changes,
 * the user can ask again at once.
 * @type {(act: () => unknown, question: unknown[]) => [boolean, () => Promise<void>]}
 */
export function useAction(act, question) {
  const [isRunning = false, setRunning] = useAnswer(question);
  return [isRunning, async () => {
    if (isRunning) return;
    setRunning(true);
    try {
      await act();
    } finally {
      setRunning(false);
    }
  }];
}

/**
 * Action is a button that calls act, and waits for the promise that act returns. It uses aria-disabled meanwhile,
 * because with the attribute disabled it would lose the keyboard focus.
 *
 * An answer can arrive between the two halves of a double click. So a double click or a held key counts once, unless
 * isRepeatable is set. If submits is set, the button checks the fields of its form, and Enter in a field presses it.
 * @param {{ act: () => unknown, question?: unknown[], submits?: boolean, isRepeatable?: boolean, children: unknown }}
 *   props further properties are attributes of the button
 */
export function Action({ act, question = [], submits = false, isRepeatable = false, children, ...attributes }) {
  const [isRunning, start] = useAction(act, question);
  const click = (/** @type {MouseEvent & { currentTarget: HTMLButtonElement }} */ e) => {
    e.preventDefault();
    if (e.detail > 1 && !isRepeatable) return;
    if (!submits || e.currentTarget.form?.reportValidity()) start();
  };
  const press = (/** @type {KeyboardEvent} */ e) => {
    if (e.repeat && e.key === "Enter" && !isRepeatable) e.preventDefault();
  };
  return html`<button type=${submits ? "submit" : "button"} aria-disabled=${isRunning || null} ...${attributes}
    onClick=${click} onKeyDown=${press}>${children}</button>`;
}
