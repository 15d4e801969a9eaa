// The map of the course on the first screen, and the stops of the current chapter at the top of the others.
import { addressOf, kindOf } from "./course.js";
import { byID, element } from "./dom.js";

/** @typedef {import("./course.js").Course} Course */

/** @type {(course: Course, name: string, current: string | undefined, ...content: (Node | string)[]) => HTMLElement} */
function stop(course, name, current, ...content) {
  const isDone = course.isDone(name);
  const title = `${course.labelOf(name)}: ${course.titles[name]}${isDone ? " (done)" : ""}`;
  const ariaCurrent = name === current ? "step" : null;
  return element("a",
    { href: addressOf(name), className: isDone ? "place done" : "place", title, ariaCurrent }, ...content);
}

/** @param {Course} course */
export function showMap(course) {
  const open = course.path.filter((name) => !course.isDone(name)), done = course.path.length - open.length;
  const start = byID("start", HTMLAnchorElement);
  start.href = open.length ? addressOf(open[0]) : "#lesson=";
  start.textContent = !done ? "Start chapter 1"
    : open.length ? `Continue: ${course.titles[open[0]]}` : "Open a cluster";
  byID("score", HTMLElement).textContent = done ? `${done} of ${course.path.length} lessons done` : "";
  const row = (/** @type {string} */ name) =>
    stop(course, name, open[0], element("small", {}, course.labelOf(name)), course.titles[name]);
  byID("chapters", HTMLElement).replaceChildren(...course.chapters.map(({ title, question, stops, more }, i) =>
    element("li", { className: stops.every((name) => course.isDone(name)) ? "done" : "" },
      element("h2", {}, element("span", {}, String(i + 1)), title), element("p", { className: "muted" }, question),
      ...stops.map(row), element("details", {}, element("summary", {}, `${more.length} optional`), ...more.map(row)))));
}

/** @type {(course: Course, name: string) => void} */
export function showTrail(course, name) {
  const chapter = course.chapterOf(name), next = byID("next", HTMLAnchorElement);
  document.title = `${chapter ? course.titles[name] : "Learn etcd in your browser"} · Upkeep`;
  byID("chapter", HTMLElement).textContent = chapter ? `${course.chapters.indexOf(chapter) + 1}. ${chapter.title}` : "";
  byID("trail", HTMLElement).replaceChildren(...chapter?.stops.map((n) => stop(course, n, name, kindOf(n))) ?? []);
  Object.assign(next, { hidden: !chapter, href: addressOf(course.after(name)), title: course.invitation(name) });
}

/** @type {(course: Course, name: string) => HTMLAnchorElement} returns the button at the end of a lesson */
export const onward = (course, name) =>
  element("a", { className: "button main onward", href: addressOf(course.after(name)) }, course.invitation(name));
