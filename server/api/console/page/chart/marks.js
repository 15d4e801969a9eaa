// The marks of a lane: their words, and their places.
// @ts-check
import { clock, count, plural, size } from "../format.js";

/**
 * @typedef {import("./days.js").Mark} Mark
 * @typedef {object} Group marks of one kind that are too close for a label each
 * @property {Mark[]} marks
 * @property {number} x the position of the first mark
 * @property {string} label
 * @property {number} left the position of the label
 * @property {number} width of the label
 * @property {number} anchor the position at which its stems reach the label
 * @typedef {{ glyph: string, name: string, explain: (mark: Mark, member: string) => string }} Kind
 */

/** @type {Record<string, Kind>} */
export const kinds = {
  COMPACTION: { glyph: "▲", name: "compaction", explain: ({ revision, deleted }) =>
    `A compaction at revision ${count(revision)} deleted ${plural(deleted, "old change")}. `
      + "It frees space inside the file, and does not shrink it." },
  DEFRAGMENTATION: { glyph: "▼", name: "defrag", explain: ({ before, after }, member) =>
    `A defragmentation packed the file of ${member} from ${size(before)} into ${size(after)}.` },
  REPLACEMENT: { glyph: "◆", name: "new file", explain: ({ before, after }, member) =>
    `${member} replaced its file of ${size(before)} with one of ${size(after)}, from another member or a restore.` },
  SNAPSHOT: { glyph: "■", name: "snapshot", explain: (_, member) => `${member} sent a snapshot to a client.` },
  BACKUP: { glyph: "■", name: "backup", explain: (_, member) => `${member} took a backup.` },
  ALARM: { glyph: "✕", name: "alarm", explain: ({ alarm }, member) => alarm === "NOSPACE"
    ? `${member} had no room for a write, and raised NOSPACE. Puts fail on all members; reads and deletes work.`
    : `The alarm ${alarm} was raised for ${member}, because its data may be damaged.` },
  DISARM: { glyph: "✓", name: "disarm", explain: ({ alarm }, member) =>
    `The alarm ${alarm} of ${member} was cleared.` },
  START: { glyph: "↻", name: "restart", explain: (_, member) =>
    `${member} started again. It keeps its record only in memory, so there is a gap before its start.` },
};

/** @type {(day: import("./days.js").Day, begin: number) => Mark[]} returns the marks and restarts since a time */
export const marksOf = ({ runs }, begin) => runs.flatMap(({ begin: at, restarted, marks }) => {
  const start = { at, kind: "START", revision: 0, deleted: 0, before: 0, after: 0, alarm: "" };
  return restarted ? [start, ...marks] : marks;
}).filter(({ at, kind }) => at >= begin && kind in kinds);

/** @type {(marks: Mark[], member: string) => string} explains the last of several marks of one kind */
export function explain(marks, member) {
  const last = marks[marks.length - 1], several = marks.length > 1 ? `, the last of ${marks.length}` : "";
  return `${clock(last.at * 1e6)}${several}: ${kinds[last.kind].explain(last, member)}`;
}

/** @type {(group: Group) => boolean} Compactions have no label, because there are so many. */
const hasLabel = ({ marks }) => marks[0].kind !== "COMPACTION";

/** @type {(mark: Mark, times?: number) => string} */
const nameOf = ({ kind, alarm }, times = 1) =>
  `${kinds[kind].glyph} ${times > 1 ? `${times} × ` : ""}${kind === "ALARM" ? alarm : kinds[kind].name}`;

/** @type {(text: string, mark: Mark, letter: number) => number} The name of an alarm is in bold capitals. */
const widthOf = (text, { kind }, letter) => (text.length + 1.5) * letter * (kind === "ALARM" ? 1.2 : 1);

/**
 * groupsOf returns the groups of a lane, oldest first.
 * @type {(marks: Mark[], axes: import("./axes.js").Axes, letter: number) => Group[]} letter is the width of a letter
 */
export function groupsOf(marks, axes, letter) {
  /** @type {Group[]} */ const groups = [];
  for (const mark of marks) {
    const x = axes.x(mark.at);
    const near = groups.findLast(({ marks: [m] }) => m.kind === mark.kind && m.alarm === mark.alarm);
    // Marks also share a label that would cover the next one, unless another label is between them.
    const reach = near === groups.findLast(hasLabel) ? widthOf(nameOf(mark), mark, letter) : letter;
    if (near && x - near.x < reach) near.marks.push(mark);
    else groups.push({ marks: [mark], x, label: "", left: x, width: 0, anchor: x });
  }
  label(groups.filter(hasLabel), axes, letter);
  join(groups.filter(hasLabel), letter);
  return groups;
}

/**
 * label gives each group a label, and moves the labels apart. If the names do not fit, only the first of each kind
 * keeps its name.
 * @type {(groups: Group[], axes: import("./axes.js").Axes, letter: number) => void}
 */
function label(groups, { left, right }, letter) {
  /** @type {((group: Group) => boolean)[]} */
  const choices = [
    () => true, (group) => group === groups.find(({ marks }) => marks[0].kind === group.marks[0].kind), () => false,
  ];
  for (const isNamed of choices) {
    for (const group of groups) {
      const [first] = group.marks;
      group.label = isNamed(group) ? nameOf(first, group.marks.length) : kinds[first.kind].glyph;
      group.width = widthOf(group.label, first, letter);
    }
    if (groups.reduce((sum, { width }) => sum + width, 0) < 0.95 * (right - left)) break;
  }
  let edge = left;
  for (const group of groups) {
    group.left = Math.max(edge, group.x - letter);
    edge = group.left + group.width;
  }
  edge = right;
  for (const group of groups.toReversed()) {
    group.left = Math.min(group.left, edge - group.width);
    edge = Math.max(left + letter, group.left);
  }
}

/**
 * join makes one label of those whose marks are in the same place, such as an alarm and its end: they become a list,
 * and their stems meet.
 * @type {(groups: Group[], letter: number) => void}
 */
function join(groups, letter) {
  /** @type {Group[][]} */ const lists = [];
  for (const group of groups) {
    const list = lists.at(-1);
    if (list && group.x - list[0].x < 3 * letter) list.push(group);
    else lists.push([group]);
  }
  for (const list of lists) {
    const [first] = list, last = list[list.length - 1];
    const reach = list.length > 1 ? last.left + last.width - 2 * letter : first.left + 0.9 * letter;
    for (const group of list) {
      group.anchor = Math.min(reach, Math.max(first.left + 0.9 * letter, first.x));
      if (group !== last) group.label += ",";
    }
  }
}
