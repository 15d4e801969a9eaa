// Tests of the modules that compute the chart of the files. TestModules runs them in a browser.
import { amountsOf, axesOf, ticksOf } from "/chart/axes.js";
import { alarmsOf } from "/chart/days.js";
import { groupsOf } from "/chart/marks.js";
import { retentionText } from "/chart/words.js";

const letter = 7, mebibyte = 1 << 20;

/** @type {(states: [number, boolean][]) => any} returns a member whose states have these times and alarms */
function dayOf(states) {
  const points = states.map(([at, alarmed]) => ({ at, alarmed, data: 30000, history: 0, unused: 0, free: 0 }));
  return { missing: "", runs: [{ begin: 0, points, last: points.at(-1), quota: 0, fullIn: 0 }] };
}

/** @type {(now: number, width: number) => any} */
const axesAt = (now, width) => axesOf({ now, members: [dayOf([[0, false], [now, false]])] }, 0, 0, width);

/** @type {(...marks: [number, string][]) => string[]} returns the labels of marks, at a pixel per second */
const labelsOf = (...marks) =>
  groupsOf(marks.map(([at, kind]) => ({ at: 1000 * at, kind, alarm: "" })), axesAt(600e3, 610), letter)
    .map(({ label }) => label);

/** @returns {string[]} returns the labels of time that touch the next one, for many lengths and widths */
function touchingTicks() {
  const touching = [];
  for (let now = 10e3; now < 24 * 3600e3; now *= 1.2) {
    for (const width of [300, 600, 900, 1400]) {
      const ticks = ticksOf(axesAt(now, width), letter);
      touching.push(...ticks.filter(({ x, text }, i) => i > 0
        && x - ticks[i - 1].x < letter * (1 + (text.length + ticks[i - 1].text.length) / 2)).map(({ text }) => text));
    }
  }
  return touching;
}

/** @returns {string[]} a line for each test that failed */
export const run = () => Object.entries({
  "the labels of time": [touchingTicks(), []],
  "the floor of the axis": [axesAt(60e3, 600).most >= mebibyte, true],
  "the sizes of a high lane": [amountsOf(17 * mebibyte, 300, 17).map((it) => it / mebibyte), [4, 8, 12, 16]],
  "the sizes of a low lane": [amountsOf(17 * mebibyte, 44, 17).map((it) => it / mebibyte), [8, 16]],
  "one revision": [retentionText({ retainedRevisions: 1 }), "retention: 1 revision"],
  "close marks": [labelsOf([100, "DEFRAGMENTATION"], [130, "DEFRAGMENTATION"], [400, "DEFRAGMENTATION"]),
    ["▼ 2 × defrag", "▼ defrag"]],
  "marks in one place": [labelsOf([100, "DEFRAGMENTATION"], [101, "DISARM"]), ["▼ defrag,", "✓ disarm"]],
  "a mark in between": [labelsOf([100, "START"], [125, "SNAPSHOT"], [150, "START"]),
    ["↻ restart", "■ snapshot", "↻ restart"]],
  "the alarms of two members": [
    alarmsOf([[[0, false], [2, true], [5, false], [8, true], [9, true]], [[4, true], [6, false]]].map(dayOf)),
    [{ from: 2, to: 6 }, { from: 8, to: 9 }]],
}).map(([name, results]) => [name, ...results.map((it) => JSON.stringify(it))])
  .flatMap(([name, got, want]) => got === want ? [] : [`${name}: ${got}, want ${want}`]);
