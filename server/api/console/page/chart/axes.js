// The axes that all members share: time from left to right, and size from bottom to top.
// @ts-check
import { span } from "../format.js";
import { dayLength, fileOf, liveRun } from "./days.js";

/**
 * @typedef {object} Axes
 * @property {number} begin the first time
 * @property {number} now
 * @property {number} end the last time; later than now if there is a forecast
 * @property {number} left the position of begin
 * @property {number} right the right edge
 * @property {(at: number) => number} x returns the position of a time; earlier times are at left
 * @property {(x: number) => number} timeAt
 * @property {number} most the size at the top of a lane
 */

const second = 1e3, minute = 60 * second, hour = 60 * minute;

/** A lane shows at least this size. Otherwise, a few pages would look like a full file, and one more like a leap. */
const leastBytes = 1 << 20;

/** The present state has this width, so that it is visible at once. */
export const presentWidth = 10;

/**
 * @param {import("./days.js").Days} days
 * @param {number} length of the past that is shown; 0 for all
 * @param {number} left
 * @param {number} right
 * @returns {Axes}
 */
export function axesOf({ now, members }, length, left, right) {
  const runs = members.flatMap((day) => day.runs), live = members.flatMap((day) => liveRun(day) ?? []);
  // The time before a restart gets some room, so that it shows as a gap.
  const recorded = Math.max(0, ...runs.map(({ begin, restarted }) => (now - begin) * (restarted ? 1.1 : 1)));
  const past = length || Math.min(dayLength, Math.max(10 * second, recorded));
  // The forecast is drawn up to the quota, unless that would leave too little room for the past.
  const ahead = live.map((run) => run.fullIn).filter((it) => it > 0);
  const future = Math.max(0, ...ahead.map((it) => it <= 3 * past ? 1.05 * it : past / 2));
  const begin = now - past, perTime = (right - left - presentWidth) / (past + future);

  const files = runs.filter((run) => run.last.at >= begin).flatMap((run) =>
    [...run.points, run.last].filter((_, i, all) => (all[i + 1]?.at ?? now) >= begin).map(fileOf));
  const largest = files.reduce((a, b) => Math.max(a, b), leastBytes);
  // Below a quota of gigabytes, a small file would be invisible.
  const near = Math.max(64 << 20, 4 * largest);
  const quotas = runs.filter((run) => run.quota <= near || run.fullIn > 0).map((run) => run.quota);
  // If the members have different quotas, the lowest one stops the cluster.
  const lowest = Math.min(...quotas.filter((quota) => quota > 0));
  return {
    begin, now, end: now + future, left, right, most: 1.06 * Math.max(largest, lowest < Infinity ? lowest : 0),
    x: (at) => Math.round(10 * (left + Math.max(0, at - begin) * perTime)) / 10,
    timeAt: (x) => begin + (x - left) / perTime,
  };
}

const steps = [2, 5, 10, 30].map((n) => n * second).concat([1, 2, 5, 10, 30].map((n) => n * minute),
  [1, 2, 3, 6, 12, 24].map((n) => n * hour));

/**
 * ticksOf returns the most ticks of time whose texts do not touch.
 * @type {(axes: Axes, letter: number) => { x: number, text: string }[]} letter is the width of a letter
 */
export function ticksOf({ begin, now, end, x }, letter) {
  const fits = (/** @type {number} */ step, /** @type {number} */ letters) =>
    x(now) - x(now - step) >= (letters + 4) * letter;
  for (const step of steps.filter((it) => fits(it, 9))) {
    const ticks = [];
    for (let n = Math.ceil((begin - now) / step); now + n * step <= end; n++) {
      const text = n === 0 ? "now" : n < 0 ? `${span(-n * step)} ago` : `in ${span(n * step)}`;
      ticks.push({ x: x(now + n * step), text });
    }
    if (ticks.every(({ text }) => fits(step, text.length))) return ticks;
  }
  return [{ x: x(now), text: "now" }];
}

/**
 * amountsOf returns round sizes for the axis of a lane, without 0.
 * @type {(most: number, height: number, room: number) => number[]} room is the height of a text
 */
export function amountsOf(most, height, room) {
  const step = 2 ** Math.ceil(Math.log2(most * Math.max(1 / 5, room / height)));
  return Array.from({ length: Math.floor(most / step) }, (_, i) => (i + 1) * step);
}

/**
 * timeOf returns the time at which a member reached a revision, or -Infinity if that was before its record.
 * @type {(day: import("./days.js").Day, revision: number) => number}
 */
export function timeOf({ runs }, revision) {
  const points = runs.flatMap((run) => [...run.points, run.last]);
  const before = points.findLastIndex((point) => point.revision < revision);
  return before < 0 ? -Infinity : (points[before + 1] ?? points[before]).at;
}
