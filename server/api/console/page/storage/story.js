// Says what has happened between two states of a member's storage. The member reports each kind of event: a write by
// its revision, a compaction by its compacted revision, and a new file by its origin.
// @ts-check
import { decode, show } from "../bytes.js";
import { count, plural, size } from "../format.js";
import { changesOf } from "./keys.js";
import { isEqual, isSameEvent, savedOf } from "./read.js";

/**
 * @typedef {import("./read.js").Stored} Stored
 * @typedef {{ now: Stored, before: Stored }} Story before is the state before the latest event, or the first one
 */

/** @type {(story: Story) => boolean} */
export const isReplaced = ({ now: { head: { origin } }, before }) =>
  Number(origin.replacements) > 0 && !isEqual(origin, before.head.origin);

/**
 * extend adds a state to a story. A commit is no event of its own: it completes the put or the compaction before it.
 * @type {(story: Story | undefined, now: Stored) => Story}
 */
export function extend(story, now) {
  // After a restart, the member may have another file, and cannot say how it differs.
  if (!story || now.head.origin.opened !== story.now.head.origin.opened) return { now, before: now };
  const isEvent = !isSameEvent(now.head, story.now.head) || now.way?.get !== story.now.way?.get;
  return { now, before: isEvent ? story.now : story.before };
}

/** @type {(story: Story) => ("written" | "freed" | "")[]} returns what the latest event did to each cell of the map */
export function pageChanges(story) {
  const { cells, perCell } = story.now.pages, old = isReplaced(story) ? undefined : story.before.pages;
  return cells.map((isUsed, i) => {
    const wasUsed = Boolean(old?.cells[Math.floor(i * perCell / old.perCell)]);
    return isUsed === wasUsed ? "" : isUsed ? "written" : "freed";
  });
}

/** @type {(story: Story) => string} */
export function caption(story) {
  const { now, before } = story, { revision, compacted } = now.head;
  if (revision < before.head.revision) return `The store has gone back to revision ${count(revision)}.`;
  const isCompacted = compacted > before.head.compacted;
  const compaction = `The history is compacted at revision ${count(compacted)}.`;
  if (now.way) return ofGet(now.way);
  if (isReplaced(story)) return `${isCompacted ? compaction + " " : ""}${ofNewFile(now.head.origin)}`;
  if (isCompacted) return `${compaction} Old values leave gaps, but the file still has ${size(now.pages.bytes)}.`;
  if (revision > before.head.revision) return ofWrites(story);
  return now.index.entries.length > 0 ? "Get a key, or click it in the index, and see the way to its value."
    : "The store is empty. Put a key, and see where it goes.";
}

/** @param {import("./read.js").Origin} origin */
function ofNewFile({ defragmented, bytes_before: before, bytes_after: after }) {
  const event = defragmented ? "A defragmentation has packed the pairs into" : "The member has received";
  return `${event} a new file of ${size(after)}. The old one had ${size(before)}.`;
}

/** @param {Story} story */
function ofWrites({ now, before }) {
  const { revision } = now.head, added = revision - before.head.revision;
  const changes = changesOf(now.index), [last, ...others] = changes.filter((c) => c.revision === revision);
  let text = `The index has ${plural(added, "new revision")}.`;
  if (added === 1 && last && others.length === 0) {
    const previous = changes.filter((c) => c.key === last.key).at(-2), isOverwrite = previous && !previous.isTombstone;
    const verb = last.isTombstone ? "deletes" : isOverwrite ? "overwrites" : "puts";
    text = `Revision ${count(revision)} ${verb} “${last.key}”${isOverwrite ? ": its old value is history" : ""}.`;
  }
  if (savedOf(now.tree) < revision) return `${text} The file follows with the next commit.`;
  const [bytes, earlier] = [size(now.pages.bytes), size(before.pages.bytes)];
  return `${text} ${bytes === earlier ? "The changed pages were copied" : `The file has grown to ${bytes}`}.`;
}

/** @param {import("./read.js").Way} way */
function ofGet({ get, change, tree }) {
  const at = get.asked ? ` at revision ${count(get.asked)}` : "", key = `“${show(decode(get.key), 40)}”`;
  if (!change) return `The get of ${key}${at} returns no value, so it ends in the index.`;
  const start = `Get ${key}${at}${get.count > 1 ? `, the first of ${count(get.count)} keys` : ""}: `
    + `the index names revision ${count(change.revision)}`;
  if (!tree) return `${start}, which is still in memory until the next commit.`;
  const leaf = tree.branches.at(-1)?.child ?? tree.leaves[0]?.page;
  return `${start}, and the tree leads to its value in ${leaf ? `leaf ${leaf}` : "the list of buckets"}.`;
}
