// Reads the part of a member's index that the view File needs.
// @ts-check
import { decode, rangeOf, show } from "../bytes.js";
import { keyNames } from "../names.js";
import { compare } from "./tree.js";

/**
 * @typedef {import("./read.js").Call} Call
 * @typedef {import("./tree.js").Record & { isHistory: boolean, value?: string }} Change
 * @typedef {{ key: string, encoded: string, changes: Change[], isCut: boolean }} Entry
 *   isCut is set if the key may have older changes
 * @typedef {{ entries: Entry[], isPartial: boolean }} Index isPartial is set if there may be further keys
 */

export const mostShownKeys = 7;
const mostKeys = 300, recentRevisions = 50, valueBytes = 16;

/** @type {(entry: Entry) => Change} */
const latestOf = ({ changes }) => changes[changes.length - 1];

/** @type {(entries: Entry[]) => Entry[]} returns the entries of the keys that have changed last, newest first */
export const recentOf = (entries) =>
  [...entries].sort((a, b) => compare(latestOf(b), latestOf(a))).slice(0, mostShownKeys);

/** @type {(index: Index) => Change[]} returns all changes, oldest first */
export const changesOf = ({ entries }) => entries.flatMap((entry) => entry.changes).sort(compare);

/**
 * readIndex returns a small index completely. Of a large one, it returns at least the keys that have changed last,
 * and the key of a get.
 * @type {(call: Call, revision: number, get?: import("./gets.js").Get) => Promise<Index>}
 */
export async function readIndex(call, revision, get) {
  /** @param {object} request */
  const read = (request) => readEntries(call, { max_revision: revision, ...request });
  const first = await read(rangeOf(""));
  if (!first.isPartial) return first;
  let recent = await read({ ...rangeOf(""), min_revision: Math.max(0, revision - recentRevisions) });
  if (recent.isPartial) recent = await read({ ...rangeOf(""), min_revision: revision });
  const requests = recentOf(recent.entries).map(({ encoded }) => ({ key: encoded }));
  const parts = [first, ...await Promise.all([...requests, ...get?.key ? [{ key: get.key }] : []].map(read))];
  const entries = new Map(parts.flatMap((part) => part.entries).map((entry) => [entry.encoded, entry]));
  return { entries: [...entries.values()].sort((a, b) => a.key < b.key ? -1 : 1), isPartial: true };
}

/** @type {(call: Call, request: object) => Promise<Index>} */
async function readEntries(call, request) {
  const history = await call("inspect/history", { ...request, key_limit: mostKeys, value_limit: valueBytes });
  /** @type {{ key: string, changes?: any[] }[]} */ const keys = history.keys ?? [];
  const isCut = history.cut_below > 0, names = keyNames(keys.map(({ key }) => decode(key)), 100);
  const entries = keys.map(({ key: encoded, changes = [] }, row) => {
    const key = names[row];
    return { key, encoded, isCut, changes: changes.map((c, i) => ({
      key, revision: Number(c.revision), sub: Number(c.sub ?? 0), isTombstone: Boolean(c.deletion),
      isHistory: Boolean(c.deletion) || i < changes.length - 1,
      value: c.value_bytes > valueBytes ? undefined : show(decode(c.value)),
    })) };
  }).filter(({ changes }) => changes.length > 0);
  return { entries, isPartial: Boolean(history.more_keys) || isCut };
}
