// The lane of one member in the chart: the four parts of its file, its quota, its forecast, its gaps and its marks.
// @ts-check
import { html } from "../ui.js";
import { size, span } from "../format.js";
import { amountsOf, presentWidth } from "./axes.js";
import { fileOf, liveRun } from "./days.js";
import { explain } from "./marks.js";

/**
 * @typedef {import("./days.js").Day} Day
 * @typedef {import("./days.js").Run} Run
 * @typedef {import("./days.js").Point} Point
 * @typedef {import("./marks.js").Group} Group
 * @typedef {object} Frame
 * @property {import("./axes.js").Axes} axes
 * @property {number} height of the area for the file
 * @property {number} line the height of a line of text
 * @typedef {Frame & { y: (bytes: number) => number }} Area
 */

/** @type {[string, (point: Point) => number][]} the upper edge of each part. The lower parts cover the higher ones. */
const layers = [
  ["free", fileOf], ["unused", (p) => p.data + p.history + p.unused], ["history", (p) => p.data + p.history],
  ["data", (p) => p.data],
];

/** @param {Frame & { day: Day, name: string, groups: Group[], pointed?: Group, point: (it: Group) => void }} props */
export function Lane({ day, name, groups, pointed, point, ...frame }) {
  const { axes, height, line } = frame, live = liveRun(day);
  /** @type {Area} */ const area = { ...frame, y: (bytes) => Math.round(10 * height * (1 - bytes / axes.most)) / 10 };
  const runs = day.runs.filter((run) => run.last.at >= axes.begin), latest = runs.at(-1);
  const isNear = latest && latest.quota > 0 && latest.quota <= axes.most, top = isNear ? latest.quota : axes.most;
  const quota = !latest?.quota ? "" : `quota${isNear ? "" : ` ${size(latest.quota)}, above the chart`}`;
  const amounts = amountsOf(axes.most, height, line).filter((it) => !isNear || area.y(it) - area.y(top) >= 0.8 * line);
  return html`<g class="lane" data-member=${day.name}>
    <text class="name" y=${-0.35 * line}>${name}</text>
    ${(isNear ? [...amounts, top] : amounts).map((bytes) => html`<text class="amount" x=${axes.left - 5}
      y=${Math.max(0.6 * line, area.y(bytes) + 0.25 * line)}>${size(bytes)}</text>`)}
    <text class="amount" x=${axes.left - 5} y=${height}>0</text>
    <${Gaps} day=${day} runs=${runs} ...${area} />
    ${runs.map((run) => html`<${Stack} key=${run.started} run=${run} isLive=${run === live} ...${area} />`)}
    ${amounts.map(area.y).map((y) => html`<line class="level" x1=${axes.left - 3} x2=${axes.right} y1=${y} y2=${y} />`)}
    ${live && live.fullIn > 0 && html`<${Forecast} run=${live} ...${area} />`}
    <text class="note quota" x=${axes.left + 4} y=${area.y(top) + 0.8 * line}>${quota}</text>
    <line class="axis" x1=${axes.left} x2=${axes.right} y1=${height} y2=${height} />
    ${groups.map((group) => html`
      <${Flag} group=${group} member=${day.name} isPointed=${group === pointed} point=${point} ...${area} />`)}
  </g>`;
}

/** @param {Area & { run: Run, isLive: boolean }} props draws one run. Each state lasts until the next. */
function Stack({ run, isLive, axes, height, y }) {
  const points = [...run.points, run.last].filter((_, i, all) => (all[i + 1]?.at ?? Infinity) > axes.begin);
  const first = axes.x(run.begin), last = axes.x(run.last.at) + (isLive ? presentWidth : 0);
  const edges = [first, ...points.slice(1).map(({ at }) => axes.x(at)), last];
  /** @type {(top: (point: Point) => number) => string} */
  const steps = (top) => points.map((point, i) => `V${y(top(point))}H${edges[i + 1]}`).join("");
  return html`<g class="run">
    ${layers.map(([part, top]) => html`<path class=${part} d=${`M${first} ${height}${steps(top)}V${height}Z`} />`)}
    <path class="file" d=${`M${first} ${y(fileOf(points[0]))}${steps(fileOf)}`} />
    ${run.quota > 0 && run.quota <= axes.most && html`
      <line class="quota" x1=${first} x2=${isLive ? axes.right : last} y1=${y(run.quota)} y2=${y(run.quota)} />`}
  </g>`;
}

/** @param {Area & { run: Run }} props continues the pages in use, because new writes fill the free ones first */
function Forecast({ run: { last, quota, fullIn }, axes, height, line, y }) {
  const inUse = fileOf(last) - last.free, shown = Math.min(fullIn, axes.end - axes.now);
  const start = axes.x(axes.now) + presentWidth, end = Math.min(axes.right, axes.x(axes.now + shown) + presentWidth);
  const slope = `M${start} ${y(inUse)}L${end} ${y(inUse + (quota - inUse) * shown / fullIn)}`;
  const left = span(fullIn < 120e3 ? fullIn : 60e3 * Math.round(fullIn / 60e3));
  return html`<g class="forecast"><path class="expected" d=${`${slope}V${height}H${start}Z`} /><path d=${slope} />
    <text class="note" x=${axes.right - 3} y=${height - 0.35 * line}>full in ${left}</text></g>`;
}

/** @param {Area & { day: Day, runs: Run[] }} props shows the times in which a member has run without a record */
function Gaps({ day, runs, axes, height, line }) {
  const gaps = runs.flatMap((run, i) =>
    run.restarted ? [{ from: runs[i - 1]?.last.at ?? axes.begin, to: run.begin, text: "no record" }] : []);
  if (day.missing) gaps.push({ from: runs.at(-1)?.last.at ?? axes.begin, to: axes.now, text: day.missing });
  return gaps.filter(({ to }) => to > axes.begin).map(({ from, to, text }) => {
    const x = axes.x(from), width = Math.max(2, axes.x(to) - x + (to === axes.now ? presentWidth : 0));
    return html`<g class="gap"><rect x=${x} width=${width} height=${height} />
      ${width > 0.4 * line * text.length && html`<text x=${x + width / 2} y=${0.65 * height}>${text}</text>`}</g>`;
  });
}

/**
 * Flag draws a compaction below the lane, and any other mark above it.
 * @param {Area & { group: Group, member: string, isPointed: boolean, point: (group: Group) => void }} props
 */
function Flag({ group, member, isPointed, point, axes, height, line }) {
  const { marks, x, left, width, label, anchor } = group, kind = marks[0].kind.toLowerCase(), half = 0.2 * line;
  /** @param {Event} event */
  const onPointer = (event) => {
    event.stopPropagation();
    point(group);
  };
  return html`<g class=${`mark ${kind} ${isPointed ? "pointed" : ""}`} data-count=${marks.length}
    onPointerMove=${onPointer} onPointerDown=${onPointer}><title>${explain(marks, member)}</title>
    ${(label || isPointed) && [...new Set(marks.map(({ at }) => axes.x(at)))].map((place) => html`
      <path class="stem" d=${`M${label ? anchor : place} -3L${place} 2V${height}`} />`)}
    ${label ? html`<rect x=${left} y=${-line} width=${width} height=${line} />
      <text x=${left + 2} y=${-0.3 * line}>${label}</text>`
      : html`<rect x=${x - half} y=${height} width=${2 * half} height=${0.6 * line} />
      <path class="tick" d=${`M${x} ${height + 1}l${half} ${2 * half}h${-2 * half}Z`} />`}</g>`;
}
