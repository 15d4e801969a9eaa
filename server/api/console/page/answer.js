// An answer belongs to its question. A question is a list of all inputs on which the answer depends.
// @ts-check
import { useMemo, useState } from "./ui.js";

/**
 * useAnswer is a state that becomes undefined when the question changes. Its setter belongs to the same question, so an
 * answer that arrives late has no effect. Like that of useState, the setter also accepts a function.
 * @type {(question: unknown[]) => [any, (answer: any) => void]}
 */
export function useAnswer(question) {
  const [, redraw] = useState({});
  /** @type {{ answer?: unknown }} */
  const asked = useMemo(() => ({}), [JSON.stringify(question)]);
  return [asked.answer, (answer) => {
    asked.answer = typeof answer === "function" ? answer(asked.answer) : answer;
    redraw({});
  }];
}
