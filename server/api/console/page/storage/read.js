// Reads the index, the B+tree and the pages of a member.
// @ts-check
import { changesOf, readIndex } from "./keys.js";
import { leafOf, newest, numberIn, readTree } from "./tree.js";

/**
 * @typedef {(path: string, body: object) => Promise<any>} Call
 * @typedef {import("./gets.js").Get} Get
 * @typedef {import("./tree.js").Tree} Tree
 * @typedef {import("./tree.js").Position} Position
 * @typedef {object} Origin how the member got its file; see inspect.proto
 * @property {string} [opened]
 * @property {string} [replacements]
 * @property {boolean} [defragmented]
 * @property {string} [bytes_before]
 * @property {string} [bytes_after]
 * @typedef {object} Head changes whenever the store or its file does
 * @property {number} revision
 * @property {number} compacted
 * @property {{ commit: number, root: number }[]} metas
 * @property {Origin} origin
 * @typedef {object} Pages
 * @property {any} file the response of the member
 * @property {number} count
 * @property {number} bytes
 * @property {number} freeBytes
 * @property {import("../views/space.js").Account} [account]
 * @property {number} leaves of the bucket "key"
 * @property {number} records of the bucket "key"
 * @property {number} perCell
 * @property {boolean[]} cells whether most pages in each part of the file are in use
 * @typedef {object} Way of a get
 * @property {Get} get
 * @property {import("./keys.js").Change} [change] that it has found
 * @property {Tree} [tree] the path to this change, if it is in the file
 * @typedef {object} Stored
 * @property {Head} head
 * @property {import("./keys.js").Index} index
 * @property {Tree} tree the path to the newest leaf
 * @property {Pages} pages
 * @property {Get} [told] the latest get
 * @property {Way} [way] its way, until the next write, compaction or defragmentation
 */

const mostCells = 1500, mostAttempts = 8;

/** @type {(a: unknown, b: unknown) => boolean} */
export const isEqual = (a, b) => JSON.stringify(a) === JSON.stringify(b);

/** @type {(a: Head, b: Head) => boolean} reports whether two states differ at most by commits */
export const isSameEvent = (a, b) => isEqual({ ...a, metas: [] }, { ...b, metas: [] });

/** @type {(head: Head) => Head["metas"][0]} returns the meta page of the latest commit */
export const validOf = ({ metas }) => metas[metas[1].commit > metas[0].commit ? 1 : 0];

/** @type {(tree: Tree) => number} returns the latest revision in the file, from the path to the newest leaf */
export const savedOf = ({ leaves }) => leaves.at(-1)?.records.at(-1)?.revision ?? 0;

/**
 * readStorage returns known if nothing has changed. If the store changes between two of its requests, the parts may
 * contradict each other, so it starts again, at most as often as retries says. It always does so for a new file.
 * @type {(call: Call, known: Stored | undefined, told: Get | undefined, retries: number) => Promise<Stored>}
 */
export async function readStorage(call, known, told, retries) {
  const first = await readHead(call), isNew = Boolean(told) && told !== known?.told;
  const same = isEqual(first, known?.head) ? known : undefined;
  if (same && !isNew) return same;
  const { head, tree } = same ?? await readPath(call, first, newest, known?.tree);
  const continued = known && isSameEvent(head, known.head) ? known.way?.get : undefined;
  const get = isNew && told?.current === head.revision ? told : continued;
  const index = await readIndex(call, head.revision, get), pages = same?.pages ?? await readPages(call);
  // A small bucket has no pages of its own. It contains the oldest changes of the index.
  /** @type {(path: Tree, wanted: Position) => Tree} */
  const withLeaf = (path, wanted) => pages.leaves > 0 || path.leaves.length > 0 ? path
    : { ...path, leaves: [leafOf(0, 0, changesOf(index).slice(0, pages.records), wanted)] };
  /** @param {Position} wanted */
  const pathTo = async (wanted) => withLeaf((await readPath(call, head, wanted)).tree, wanted);
  /** @type {Stored} */ const stored = { head, index, pages, told, tree: withLeaf(tree, newest) };
  if (get) {
    const entry = index.entries.find(({ encoded }) => encoded === get.key);
    const change = entry?.changes.filter(({ revision }) => revision === get.found).at(-1);
    const isSaved = change && change.revision <= savedOf(stored.tree);
    if (change || !get.found) stored.way = { get, change, tree: isSaved ? await pathTo(change) : undefined };
  }
  const last = await readHead(call), isMixed = retries > 0 ? !isEqual(last, head) : !isEqual(last.origin, head.origin);
  return isMixed ? readStorage(call, known, told, retries - 1) : stored;
}

/**
 * readPath reads a path between two commits, because each commit frees the root. If the member is too busy for that,
 * the earlier path stays.
 * @type {(call: Call, head: Head, wanted: Position, earlier?: Tree) => Promise<{ head: Head, tree: Tree }>}
 */
async function readPath(call, head, wanted, earlier) {
  for (let attempt = 1; ; attempt++) {
    const tree = await readTree(call, validOf(head).root, wanted);
    if (!tree.isOvertaken) return { head, tree };
    if (attempt === mostAttempts) return { head, tree: earlier ? { ...earlier, isOvertaken: true } : tree };
    head = await readHead(call);
  }
}

/** @type {(call: Call) => Promise<Head>} */
async function readHead(call) {
  const [{ revisions }, ...pages] = await Promise.all([
    call("inspect/raft", {}), call("inspect/page", { page: 0 }), call("inspect/page", { page: 1 }),
  ]);
  const metas = pages.map(({ elements }) =>
    ({ commit: numberIn(/transaction (\d+)/, elements[0].text), root: Number(elements[1].child) }));
  const compacted = Math.max(0, Number(revisions.compacted ?? 0));
  return { revision: Number(revisions.current), compacted, metas, origin: pages[1].origin ?? {} };
}

/** @type {(call: Call) => Promise<Pages>} */
async function readPages(call) {
  const file = await call("inspect/file", { cells: mostCells });
  const bucket = file.buckets.find((/** @type {{ name: string }} */ b) => b.name === "key");
  const perCell = Number(file.cell_pages);
  return {
    file, perCell,
    count: Number(file.pages), bytes: Number(file.file_bytes), freeBytes: file.file_bytes - file.in_use_bytes,
    account: file.account, leaves: Number(bucket?.leaf ?? 0), records: Number(bucket?.keys ?? 0),
    cells: file.cells.map((/** @type {{ free?: number }} */ { free = 0 }, /** @type {number} */ i) =>
      free <= Math.min(perCell, file.pages - i * perCell) / 2),
  };
}
