// Reads the last day of all members; proto/inspectpb/day.proto describes the records. A member forgets its record when
// it ends, so the page keeps the runs that it has seen.
// @ts-check

/**
 * Times are in milliseconds since the epoch, by the clock of the member that has answered.
 * @typedef {{ at: number, data: number, history: number, unused: number, free: number, revision: number,
 *   alarmed: boolean }} Point
 * @typedef {{ at: number, kind: string, revision: number, deleted: number, before: number, after: number,
 *   alarm: string }} Mark
 * @typedef {object} Run the record of a member from one start to its end
 * @property {string} started identifies the run
 * @property {number} begin
 * @property {boolean} restarted
 * @property {Point[]} points
 * @property {Point} last the state at the latest answer
 * @property {Mark[]} marks
 * @property {number} quota
 * @property {number} retention
 * @property {number} retainedRevisions
 * @property {number} compacted
 * @property {string} forecast
 * @property {number} fullIn
 * @typedef {{ id: string, name: string, missing: string, runs: Run[] }} Day missing says why there is no answer
 * @typedef {{ now: number, members: Day[] }} Days
 */

export const dayLength = 24 * 3600e3;

// Each request repeats the end of the known record. In the playground, the answer comes from a copy of the cluster,
// whose time may be ahead.
const overlap = 15e3;
// The beginning of a run is computed from each answer, and varies with its delay. A larger change means a new clock.
const mostJitter = 5e3;
// A longer run is read again, because the member has thinned it out.
const mostPoints = 5000;
const mostRuns = 20;

/** @type {(point: Point) => number} */
export const fileOf = ({ data, history, unused, free }) => data + history + unused + free;

/** @type {(day: Day) => Run | undefined} returns the run of a member that has answered */
export const liveRun = ({ missing, runs }) => missing ? undefined : runs.at(-1);

/** @type {(day: Day, at: number) => Point | undefined} returns the state of a file at a time, except in a gap */
export function stateAt({ runs }, at) {
  const run = runs.find(({ begin, last }) => begin <= at && at <= last.at);
  return run && ([...run.points, run.last].findLast((point) => point.at <= at) ?? run.points[0]);
}

/**
 * alarmsOf returns the times in which any member had an alarm, so that all refused puts. The oldest is first.
 * @type {(members: Day[]) => { from: number, to: number }[]}
 */
export function alarmsOf(members) {
  const all = members.flatMap((day) => day.runs).flatMap(({ points, last }) => [...points, last]
    .flatMap(({ at, alarmed }, i, states) => alarmed ? [{ from: at, to: (states[i + 1] ?? last).at }] : []));
  /** @type {typeof all} */ const joined = [];
  for (const { from, to } of all.sort((a, b) => a.from - b.from)) {
    const before = joined.at(-1);
    if (before && from <= before.to) before.to = Math.max(before.to, to);
    else joined.push({ from, to });
  }
  return joined;
}

/**
 * readDays adds the news of all members to the days that are known.
 * @type {(call: import("../storage/read.js").Call, known?: Days) => Promise<Days | null>} null if the member is too old
 */
export async function readDays(call, known) {
  const cursors = (known?.members ?? []).flatMap(({ id, runs }) => {
    const run = runs.at(-1);
    if (!run || run.points.length > mostPoints) return [];
    return [{ member: id, started: run.started, before: Math.max(0, Math.round(run.last.at - run.begin) - overlap) }];
  });
  /** @type {{ member: { time: string }, days?: any[] }} */
  const response = await call("inspect/file", { days: { known: cursors } });
  if (!response.days) return null;
  const now = Math.round(Number(response.member.time) / 1e6);
  const members = response.days.map((record) => {
    const old = known?.members.find(({ id }) => id === record.member)?.runs ?? [];
    const runs = old.filter((run) => run.last.at > now - dayLength).slice(-mostRuns);
    if (record.missing) return { id: record.member, name: record.name, missing: record.missing, runs };
    const same = old.find(({ started }) => started === record.started);
    const from = cursors.find((c) => c.member === record.member && c.started === record.started)?.before ?? 0;
    const run = runOf(record, now, same, from);
    const earlier = runs.filter((other) => other !== same && other.begin < run.begin);
    return { id: record.member, name: record.name, missing: "", runs: [...earlier, run] };
  });
  return { now, members: members.sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true })) };
}

/** @type {(record: any, now: number, known: Run | undefined, from: number) => Run} from is where the record begins */
function runOf(record, now, known, from) {
  const number = (/** @type {string | undefined} */ text) => Number(text ?? 0);
  const computed = now - number(record.now.at);
  const begin = known && Math.abs(known.begin - computed) < mostJitter ? known.begin : computed;
  /** @type {<T extends { at: number }>(all?: T[]) => T[]} */
  const kept = (all = []) => all.map((it) => ({ ...it, at: it.at - (known?.begin ?? 0) + begin }))
    .filter(({ at }, i, moved) => at < begin + from && (moved[i + 1]?.at ?? now) > now - dayLength);
  /** @type {(p: any) => Point} */
  const point = (p) => ({
    at: begin + number(p.at), data: number(p.data), history: number(p.history), unused: number(p.unused),
    free: number(p.free), revision: number(p.revision), alarmed: Boolean(p.alarmed),
  });
  /** @type {(m: any) => Mark} */
  const mark = (m) => ({
    at: begin + number(m.at), kind: m.kind, revision: number(m.revision), deleted: number(m.deleted),
    before: number(m.before), after: number(m.after), alarm: m.alarm ?? "",
  });
  return {
    started: record.started, begin, restarted: Boolean(record.restarted), last: { ...point(record.now), at: now },
    points: [...kept(known?.points), ...(record.points ?? []).map(point)],
    marks: [...kept(known?.marks), ...(record.marks ?? []).map(mark)],
    quota: number(record.quota), retention: number(record.retention),
    retainedRevisions: number(record.retention_revisions), compacted: number(record.compacted),
    forecast: record.forecast ?? "", fullIn: number(record.full_in),
  };
}
