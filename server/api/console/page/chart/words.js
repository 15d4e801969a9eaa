// The chart in words: for the line below it, and for screen readers.
// @ts-check
import { clock, list, plural, size, span } from "../format.js";
import { fileOf, liveRun, stateAt } from "./days.js";
import { explain, kinds, marksOf } from "./marks.js";

/** @typedef {import("./days.js").Day} Day */

/** @type {(point: import("./days.js").Point) => string} */
const partsText = (p) => `${size(fileOf(p))}: ${size(p.data)} of data, ${size(p.history)} of history, `
  + `${size(p.unused)} unused inside pages, and ${size(p.free)} in free pages`;

/** @type {(day: Day) => string} */
export function presentText(day) {
  const run = liveRun(day);
  return run ? `The file of ${day.name} has ${partsText(run.last)}.` : `${day.name} ${day.missing}.`;
}

/** @type {(day: Day, at: number) => string} */
export function pastText(day, at) {
  const point = stateAt(day, at);
  return `${clock(at * 1e6)}: ${point ? `${day.name} had ${partsText(point)}` : `There is no record of ${day.name}`}.`;
}

/** @type {(run: import("./days.js").Run) => string} */
export function retentionText({ retention, retainedRevisions }) {
  if (retention) return `retention: ${span(retention)}`;
  return retainedRevisions ? `retention: ${plural(retainedRevisions, "revision")}` : "no retention";
}

/** @type {(members: Day[]) => string} returns the most urgent warning, or "" */
export function warningText(members) {
  const alarmed = members.filter((day) => liveRun(day)?.last.alarmed).map(({ name }) => name);
  if (alarmed.length > 0) return `An alarm is raised for ${list(alarmed)}, so all members refuse puts.`;
  const [first] = members.flatMap((day) => liveRun(day) ?? []).filter((run) => run.forecast)
    .sort((a, b) => (a.fullIn || Infinity) - (b.fullIn || Infinity));
  return first ? `Forecast: ${first.forecast}.` : "";
}

const mostTold = 10;

/** @type {(day: Day, axes: import("./axes.js").Axes) => string} tells the story of a lane */
export function storyText(day, { begin, now }) {
  const run = liveRun(day), marks = marksOf(day, begin);
  const sizes = day.runs.flatMap((it) => [...it.points, it.last]).filter(({ at }) => at >= begin).map(fileOf);
  const counts = Object.entries(kinds).map(([kind, { name }]) => [name, marks.filter((m) => m.kind === kind).length]);
  const latest = marks.filter((mark, i) => mark.kind !== "COMPACTION" || i === marks.length - 1).slice(-mostTold);
  return [
    presentText(day),
    run ? `Its quota is ${run.quota ? size(run.quota) : "unlimited"}; ${retentionText(run)}.` : "",
    sizes.length > 0 ? `In the last ${span(now - begin)}, the file began with ${size(sizes[0])}, and had at most `
      + `${size(sizes.reduce((a, b) => Math.max(a, b)))}.` : "",
    `Events: ${counts.filter(([, n]) => n).map(([name, n]) => `${n} × ${name}`).join(", ") || "none"}.`,
    ...latest.map((mark) => explain([mark], day.name)),
  ].join(" ");
}
