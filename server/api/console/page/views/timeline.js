// Arranges the history of keys on a grid, with a row for each key and a column for each revision.
import { decode, show, wholeCharacters } from "../bytes.js";
import { shorten } from "../names.js";

const mostColumns = 160;
const contiguous = 40; // a range of at most this many revisions has a column for each, even for those without a change in the grid

// parse converts the keys in a HistoryResponse to rows with numbers and bytes. If the response omits older changes, a
// row begins with the last of them, which has isEarlier set and gets no column. text is the whole key.
export function parse({ keys = [] }) {
  const texts = keys.map((row) => show(decode(row.key))), names = shorten(texts, 200);
  return keys.map(({ key: id, earlier, changes = [] }, i) => {
    const key = decode(id);
    return {
      id, key, text: texts[i], name: names[i], changes: (earlier ? [earlier, ...changes] : changes).map((c) => ({
        id: `${id}@${c.revision}.${c.sub || 0}`, key, revision: Number(c.revision), deletion: Boolean(c.deletion),
        created: Number(c.create_revision || 0), version: Number(c.version || 0), lease: c.lease || "",
        value: valueOf(c), bytes: Number(c.value_bytes || 0), removedBy: Number(c.removed_by || 0),
        writtenFrom: Number(c.written_from || 0), writtenTo: Number(c.written_to || 0), isEarlier: c === earlier,
      })),
    };
  });
}

/** @type {(change: { value?: string, value_bytes?: string }) => Uint8Array} returns the value, or its start */
function valueOf({ value, value_bytes: bytes }) {
  const start = decode(value);
  return start.length < Number(bytes) ? wholeCharacters(start) : start;
}

// columnsOf returns the columns of the grid, oldest first. A column is either { revision }, or { skipped } for a number of revisions that
// changed no key in the grid. current is the revision of the store, or 0 if it should have no column. older is the number of revisions that
// have changes but do not fit.
export function columnsOf(rows, current) {
  const listed = rows.flatMap((r) => r.changes).filter((c) => !c.isEarlier);
  const changed = [...new Set(listed.map((c) => c.revision))].sort((a, b) => a - b);
  const older = Math.max(0, changed.length - mostColumns);
  const shown = changed.slice(older);
  if (current && shown.at(-1) !== current) shown.push(current);
  const all = shown.length && shown.at(-1) - shown[0] < contiguous;
  const columns = [];
  shown.forEach((revision, i) => {
    const missing = i ? revision - shown[i - 1] - 1 : 0;
    if (missing > 0 && (all || missing === 1)) for (let r = revision - missing; r < revision; r++) columns.push({ revision: r });
    else if (missing > 0) columns.push({ skipped: missing });
    columns.push({ revision });
  });
  return { columns, older };
}

const mostAhead = 3;

// ahead returns columns for revisions that do not exist yet, but that watchers wait for.
export function ahead(watchers, current) {
  const waited = [...new Set(watchers.map((w) => Number(w.next_revision || 0)).filter((r) => r > current + 1))].sort((a, b) => a - b).slice(0, mostAhead);
  return waited.flatMap((revision, i) => {
    const skipped = revision - (i ? waited[i - 1] : current + 1) - 1;
    return [...(skipped ? [{ skipped, future: true }] : []), { revision, future: true }];
  });
}

// place sets the x and the width of each column. It returns functions that convert between revisions and positions.
export function place(columns, scale, width) {
  const plain = columns.filter((c) => c.revision).length, gaps = columns.length - plain;
  const gap = 22 * scale;
  const wide = Math.max(46 * scale, Math.min(110 * scale, (width - gaps * gap) / Math.max(1, plain)));
  let x = 0;
  for (const c of columns) {
    c.x = x;
    c.width = c.revision ? wide : gap;
    x += c.width;
  }
  const real = columns.filter((c) => c.revision);
  const at = new Map(real.map((c) => [c.revision, c])), next = columns.find((c) => c.next);
  return {
    end: next ? next.x + next.width : x, // of the values that exist now
    width: x, first: real[0]?.revision || 0, last: real.at(-1)?.revision || 0, real,
    middle: (revision) => at.has(revision) ? at.get(revision).x + at.get(revision).width / 2 : revision < (real[0]?.revision || 0) ? 0 : x,
    // edge returns the position of the line between older revisions on its left, and this and newer revisions on its right.
    edge: (revision) => real.find((c) => c.revision >= revision)?.x ?? x,
    near: (place) => real.reduce((best, c) => Math.abs(c.x - place) < Math.abs(best.x - place) ? c : best, real[0])?.revision || 0,
  };
}

// generationsOf returns the generations of a key. Each starts with the creation of the key, or at the left edge of the grid, and ends with
// a tombstone, or at the right edge.
export function generationsOf(changes) {
  const lives = [];
  for (const c of changes) {
    const life = lives.at(-1);
    if (life && !life.end) {
      life.changes.push(c);
      if (c.deletion) life.end = c.revision;
    } else lives.push({ changes: [c], begin: !c.deletion && c.version === 1 ? c.revision : 0, end: c.deletion ? c.revision : 0 });
  }
  return lives;
}

// inForce returns the change that a read at a revision returns, or undefined if the key does not exist then.
export function inForce(changes, revision) {
  const found = changes.findLast((c) => c.revision <= revision);
  return found?.deletion ? undefined : found;
}

export const removedAt = (change, revision) => change.removedBy > 0 && change.removedBy <= revision;
