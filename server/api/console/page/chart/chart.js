// The files of all members over time. Each member has a lane, and all lanes share their axes.
// @ts-check
import { html, useLayoutEffect, useRef, useState } from "../ui.js";
import { distinct } from "../format.js";
import { Marked } from "../parts.js";
import { axesOf, presentWidth, ticksOf, timeOf } from "./axes.js";
import { alarmsOf, liveRun } from "./days.js";
import { Lane } from "./lane.js";
import { explain, groupsOf, marksOf } from "./marks.js";
import { pastText, presentText, retentionText, storyText, warningText } from "./words.js";

/**
 * @typedef {import("./days.js").Day} Day
 * @typedef {import("./axes.js").Axes} Axes
 * @typedef {{ id: string, at: number, kind?: string }} Pointer a time in the lane of a member, or a mark there
 */

/** @type {[string, number][]} */
const lengths = [["All", 0], ["6 h", 6 * 3600e3], ["1 h", 3600e3], ["5 min", 300e3]];
const legend = [["used", "data"], ["history", "history"], ["unused", "unused inside pages"], ["free", "free pages"]];

/**
 * @param {object} props
 * @param {import("./days.js").Days} props.days
 * @param {string} [props.selected] the ID of the member that the page shows
 * @param {number} props.scale of the text
 */
export function Chart({ days, selected, scale }) {
  const box = useRef(), { members } = days;
  const [width, setWidth] = useState(0);
  const [length, setLength] = useState(0);
  /** @type {[Pointer | undefined, (pointer?: Pointer) => void]} */
  const [pointer, setPointer] = /** @type {any} */ (useState(undefined));
  useLayoutEffect(() => {
    const measure = new ResizeObserver(([{ contentRect }]) => setWidth(contentRect.width));
    measure.observe(box.current);
    return () => measure.disconnect();
  }, []);

  const line = 17 * scale, letter = 6.8 * scale, axes = axesOf(days, length, 62 * scale, Math.max(width, 200) - 1);
  const alarms = alarmsOf(members).filter(({ to }) => to >= axes.begin);
  const top = (alarms.length > 0 ? 3.25 : 2.2) * line, around = 1.9 * line;
  const room = Math.min(innerHeight - 230 * scale, 500 * scale) - top;
  const height = Math.round(Math.min(300 * scale, Math.max(44 * scale, room / members.length - around)));
  const laneTop = (/** @type {number} */ i) => top + i * (height + around) + 1.2 * line;
  const bottom = top + members.length * (height + around);
  const lanes = members.map((day) => ({ day, groups: groupsOf(marksOf(day, axes.begin), axes, letter) }));
  const lane = lanes.find(({ day }) => day.id === (pointer?.id ?? selected)) ?? lanes[0];
  const pointed = lane.groups.find(({ marks }) => marks.some((m) => m.kind === pointer?.kind && m.at === pointer.at));
  const short = distinct(members.map(({ name }) => name), 8), warning = warningText(members);

  /** @type {(day: Day, group?: import("./marks.js").Group) => void} */
  const point = ({ id }, group) => setPointer({ id, at: group?.marks[0].at ?? axes.now, kind: group?.marks[0].kind });
  /** @param {PointerEvent} event */
  const onPointer = ({ clientX, clientY }) => {
    const { x, y } = box.current.getBoundingClientRect(), i = Math.floor((clientY - y - top) / (height + around));
    const at = Math.max(axes.begin, Math.min(axes.now, axes.timeAt(clientX - x)));
    setPointer(members[i] && { id: members[i].id, at });
  };
  /** @param {KeyboardEvent} event */
  const onKey = (event) => {
    const { day, groups } = lane, at = pointed ? groups.indexOf(pointed) : groups.length, row = lanes.indexOf(lane);
    /** @type {Record<string, () => void>} */
    const actions = {
      ArrowLeft: () => point(day, groups[Math.max(0, at - 1)]), ArrowRight: () => point(day, groups[at + 1]),
      ArrowUp: () => point(members[row - 1] ?? day), ArrowDown: () => point(members[row + 1] ?? day),
      Escape: () => setPointer(undefined),
    };
    if (!(event.key in actions)) return;
    event.preventDefault();
    actions[event.key]();
  };

  const reading = pointed ? explain(pointed.marks, lane.day.name)
    : pointer && pointer.at < axes.now - 2000 ? pastText(lane.day, pointer.at) : presentText(lane.day);
  const ruled = members.find((day) => day.id === selected && liveRun(day)) ?? members.find(liveRun);
  return html`<div class="block chart">
    <div class="heading"><h2>The ${members.length > 1 ? "files" : "file"} over time</h2>
      <p class="keys" aria-hidden="true">${legend.map(([part, name]) => html`
        <span><span class="bar"><span class=${part}></span></span> ${name}</span>`)}<span>▲ compaction</span></p>
      <div class="members" role="radiogroup" aria-label="Time shown">${lengths.map(([name, it]) => html`
        <button role="radio" aria-checked=${it === length} onClick=${() => setLength(it)}>${name}</button>`)}</div>
    </div>
    ${warning && html`<p class="warning"><${Marked} text=${warning} /></p>`}
    <div ref=${box}><svg width="100%" height=${bottom + line} tabindex="0" role="application"
      aria-label="Chart of the files over time. The arrow keys move between events and members."
      onPointerMove=${onPointer} onPointerDown=${onPointer} onKeyDown=${onKey}
      onPointerLeave=${(/** @type {PointerEvent} */ e) => e.pointerType === "mouse" && setPointer(undefined)}>
      <pattern id="free-pages" width="6" height="6" patternUnits="userSpaceOnUse" patternTransform="rotate(-45)">
        <rect width="6" height="6" /><line x1="3" x2="3" y2="6" /></pattern>
      ${width > 0 && html`<g aria-hidden="true">
        ${ruled && html`<${Windows} day=${ruled} axes=${axes} line=${line} bottom=${bottom} />`}
        ${ticksOf(axes, letter).map(({ x, text }) => html`<g class="tick" transform=${`translate(${x} 0)`}>
          <line y1=${top} y2=${bottom} /><text y=${bottom + 0.75 * line}>${text}</text></g>`)}
        ${alarms.length > 0 && html`<${Refusals} alarms=${alarms} axes=${axes} line=${line} />`}
        ${lanes.map(({ day, groups }, i) => html`<g key=${day.id} transform=${`translate(0 ${laneTop(i)})`}>
          <${Lane} ...${{ day, groups, pointed, axes, height, line }} name=${short(day.name)}
            point=${(/** @type {import("./marks.js").Group} */ group) => point(day, group)} /></g>`)}
        ${pointer && !pointed && html`<line class="pointer" x1=${axes.x(pointer.at)} x2=${axes.x(pointer.at)}
          y1=${laneTop(lanes.indexOf(lane))} y2=${laneTop(lanes.indexOf(lane)) + height} />`}</g>`}
    </svg></div>
    <p class="reading" aria-live=${pointer ? "polite" : "off"}>${reading}</p>
    <ul class="spoken">${members.map((day) => html`<li>${storyText(day, axes)}</li>`)}</ul>
  </div>`;
}

/**
 * Windows draws two bands that end now: the history that the retention promises, and the history that exists.
 * @param {{ day: Day, axes: Axes, line: number, bottom: number }} props
 */
function Windows({ day, axes, line, bottom }) {
  const run = day.runs[day.runs.length - 1], end = axes.x(axes.now) + presentWidth;
  const retained = run.retention ? axes.now - run.retention
    : run.retainedRevisions ? timeOf(day, run.last.revision - run.retainedRevisions) : undefined;
  const compacted = axes.x(timeOf(day, run.compacted));
  /** @type {(x: number, y: number, text: string) => unknown} the text is inside the band, or else left of it */
  const band = (x, y, text) => html`<rect x=${x} y=${y} width=${end - x} height=${0.9 * line} />
    <text x=${(end - x > 0.42 * line * text.length ? end : x) - 4} y=${y + 0.7 * line}>${text}</text>`;
  return html`<g class="retention">${retained !== undefined && html`
      <rect class="shade" x=${axes.x(retained)} width=${end - axes.x(retained)} height=${bottom} />`}
      ${band(retained === undefined ? end : axes.x(retained), 0, retentionText(run))}</g>
    <g class="readable">${band(compacted, 1.05 * line, run.compacted > 0 ? "readable history" : "never compacted")}
      ${compacted > axes.left && html`<line x1=${compacted} x2=${compacted} y1=${1.05 * line} y2=${bottom} />`}</g>`;
}

/**
 * Refusals draws the times in which puts were refused. The alarm of one member stops all, so it is in no lane.
 * @param {{ alarms: { from: number, to: number }[], axes: Axes, line: number }} props
 */
function Refusals({ alarms, axes, line }) {
  const y = 2.1 * line, text = "puts refused", needed = 0.5 * line * text.length;
  const bands = alarms.map(({ from, to }) => {
    const x = axes.x(from);
    return { x, width: Math.max(2, axes.x(to) - x + (to >= axes.now ? presentWidth : 0)) };
  });
  // The text is in the first band that is wide enough, or else in the first gap that is.
  const wide = bands.find(({ width }) => width > needed);
  const next = bands.findIndex(({ x }, i) => x - (i > 0 ? bands[i - 1].x + bands[i - 1].width : 0) > needed);
  const last = bands[bands.length - 1];
  const x = wide ? wide.x + 4 : next >= 0 ? bands[next].x - needed : last.x + last.width + 4;
  return html`<g class="refused">${bands.map((band) => html`<rect ...${band} y=${y} height=${0.9 * line} />`)}
    <text class=${wide ? "inside" : ""} x=${x} y=${y + 0.7 * line}>${text}</text></g>`;
}
