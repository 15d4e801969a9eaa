// Reads one path through the B+tree of a member. The texts of the pages come from server/state/inspect/words.go.
// @ts-check
import { decode } from "../bytes.js";

/**
 * @typedef {import("./read.js").Call} Call
 * @typedef {{ revision: number, sub: number }} Position of a change in the bucket "key"
 * @typedef {Position & { key: string, isTombstone: boolean }} Record
 * @typedef {{ page: number, bytes: number, count: number, skipped: number, records: Record[] }} Leaf
 *   records are some of its count records, after the skipped ones
 * @typedef {{ page: number, from: number, child: number }} Branch
 *   the path continues at child, which has the revisions that begin with from
 * @typedef {object} Tree the path from the root to a leaf of the bucket "key"
 * @property {number} root
 * @property {Branch[]} branches
 * @property {Leaf[]} leaves that leaf and its neighbors; none while the bucket is stored in the list of buckets
 * @property {boolean} hasOlder whether there are further leaves to the left
 * @property {boolean} hasNewer
 * @property {boolean} [isOvertaken] whether a commit has freed a page of the path before it was read
 * @typedef {{ key: string, text: string, child: string }} Element
 */

const mostLeaves = 3, mostRecords = 4;

/** The position of a path to the newest leaf. */
export const newest = { revision: Infinity, sub: 0 };

/** @type {(a: Position, b: Position) => number} */
export const compare = (a, b) => a.revision - b.revision || a.sub - b.sub;

/** @type {(pattern: RegExp, text?: string) => number} */
export const numberIn = (pattern, text = "") => Number(pattern.exec(text)?.[1] ?? 0);

/** @type {(element: Element) => Position} backend/schema defines the encoding */
function positionOf({ key }) {
  const bytes = new DataView(decode(key).buffer);
  if (bytes.byteLength < 17) return { revision: 0, sub: 0 }; // the page has been reused in the meantime
  return { revision: Number(bytes.getBigUint64(0)), sub: Number(bytes.getBigUint64(9)) };
}

/**
 * around finds the last of the sorted positions that is not above wanted, and a window of at most size around it.
 * @type {(positions: Position[], wanted: Position, size: number) => { at: number, start: number, end: number }}
 */
export function around(positions, wanted, size) {
  const at = Math.max(0, positions.filter((p) => compare(p, wanted) <= 0).length - 1);
  const start = Math.max(0, Math.min(at - 1, positions.length - size));
  return { at, start, end: Math.min(positions.length, start + size) };
}

/** @type {(page: number, bytes: number, all: Record[], wanted: Position) => Leaf} */
export function leafOf(page, bytes, all, wanted) {
  const { start, end } = around(all, wanted, mostRecords);
  return { page, bytes, count: all.length, skipped: start, records: all.slice(start, end) };
}

/** @type {(element: Element) => Record} */
function recordOf(element) {
  const [, verb, key = ""] = /: (put|delete) (.*)/.exec(element.text) ?? [];
  return { ...positionOf(element), key, isTombstone: verb === "delete" };
}

/**
 * readTree follows the branches to a position. It leaves out pages that a commit has freed in the meantime. Such a
 * commit also changes a meta page, so the next call of readStorage reads the tree again.
 * @type {(call: Call, root: number, wanted: Position) => Promise<Tree>}
 */
export async function readTree(call, root, wanted) {
  /** @type {(page: number) => Promise<{ elements: Element[], [field: string]: any }>} */
  const read = async (page) => ({ elements: [], ...await call("inspect/page", { page, limit: 2000 }), page });
  let list = await read(root);
  while (list.kind === "branch" && !list.bucket) {
    list = await read(Number(list.elements.filter((e, i) => i === 0 || e.text <= "from bucket key").at(-1)?.child));
  }
  const bucket = list.elements.find((e) => e.text.startsWith("bucket key,"));
  const top = numberIn(/page (\d+)/, bucket?.text);
  /** @type {Tree} */ const tree = { root, branches: [], leaves: [], hasOlder: false, hasNewer: false };
  let level = top ? [await read(top)] : [];
  for (let page = level[0]; page?.kind === "branch" && page.bucket === "key";) {
    const positions = page.elements.map(positionOf), { at, start, end } = around(positions, wanted, mostLeaves);
    level = await Promise.all(page.elements.slice(start, end).map((e) => read(Number(e.child))));
    const next = level[at - start], isLast = next.kind !== "branch";
    tree.branches.push({ page: page.page, from: positions[at].revision, child: next.page });
    tree.hasOlder ||= (isLast ? start : at) > 0;
    tree.hasNewer ||= (isLast ? end : at + 1) < positions.length;
    page = next;
  }
  tree.leaves = level.filter((p) => p.kind === "leaf" && p.bucket === "key")
    .map((p) => leafOf(p.page, (1 + Number(p.overflow ?? 0)) * p.page_size, p.elements.map(recordOf), wanted));
  tree.isOvertaken = !bucket || top > 0 && tree.leaves.length < level.length;
  return tree;
}
