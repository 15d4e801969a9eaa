// Reads the index, the B+tree and the pages of a member. The texts of the pages come from server/inspect/words.go.
// @ts-check
import { decode, rangeOf, show } from "../bytes.js";

/**
 * @typedef {(path: string, body: object) => Promise<any>} Call
 * @typedef {{ revision: number, key: string, isTombstone: boolean, value?: string }} Change
 * @typedef {{ page: number, bytes: number, count: number, changes: Change[] }} Leaf changes are its last records
 * @typedef {object} Tree the path from the meta pages to the newest leaves of the bucket "key"
 * @property {{ commit: number, root: number }[]} metas
 * @property {number} root
 * @property {number[]} branches
 * @property {Leaf[]} leaves none while the bucket is small enough to be stored in the list of buckets
 * @typedef {object} Pages
 * @property {number} count
 * @property {number} bytes
 * @property {number} freeBytes
 * @property {number} leaves of the bucket "key"
 * @property {number} records of the bucket "key"
 * @property {number} perCell
 * @property {boolean[]} cells whether most pages in each part of the file are in use
 * @typedef {object} Stored
 * @property {number} revision
 * @property {number} compacted
 * @property {{ key: string, changes: Change[] }[]} index
 * @property {boolean} isPartial whether the index has more keys or changes
 * @property {Tree} tree
 * @property {Pages} pages
 */

const mostLeaves = 3, mostRecords = 4, mostKeys = 300, mostCells = 200, valueBytes = 16;

/** @type {(pattern: RegExp, text?: string) => number} */
const numberIn = (pattern, text = "") => Number(pattern.exec(text)?.[1] ?? 0);

/**
 * readStorage returns known if nothing has changed. If the store changes between two of its requests, the parts may
 * contradict each other, so it starts again, at most as often as retries says.
 * @type {(call: Call, known: Stored | undefined, retries: number) => Promise<Stored>}
 */
export async function readStorage(call, known, retries) {
  const head = await readHead(call), { metas, revision, compacted } = head;
  const file = JSON.stringify(metas) === JSON.stringify(known?.tree.metas) ? known : undefined;
  if (file?.revision === revision && file.compacted === compacted) return file;
  const tree = file?.tree ?? await readTree(call, metas);
  const stored = { revision, compacted, tree, ...await readIndex(call), pages: file?.pages ?? await readPages(call) };
  const isMixed = retries > 0 && JSON.stringify(await readHead(call)) !== JSON.stringify(head);
  return isMixed ? readStorage(call, known, retries - 1) : stored;
}

/** @param {Pick<Tree, "metas">} tree returns the meta page of the latest commit */
export const validOf = ({ metas }) => metas[metas[1].commit > metas[0].commit ? 1 : 0];

/** @param {Call} call */
async function readHead(call) {
  const [metas, { revisions }] = await Promise.all([readMetas(call), call("inspect/raft", {})]);
  return { metas, revision: Number(revisions.current), compacted: Math.max(0, Number(revisions.compacted ?? 0)) };
}

/** @param {Call} call */
const readMetas = (call) => Promise.all([0, 1].map(async (page) => {
  const { elements } = await call("inspect/page", { page });
  return { commit: numberIn(/transaction (\d+)/, elements[0].text), root: Number(elements[1].child) };
}));

/** @param {Call} call */
async function readIndex(call) {
  const history = await call("inspect/history", { ...rangeOf(""), key_limit: mostKeys, value_limit: valueBytes });
  /** @type {{ key: string, changes?: any[] }[]} */ const keys = history.keys ?? [];
  const index = keys.map(({ key: encoded, changes = [] }) => {
    const key = show(decode(encoded), 100);
    return { key, changes: changes.map((c) => ({
      key, revision: Number(c.revision), isTombstone: Boolean(c.deletion),
      value: c.value_bytes > valueBytes ? undefined : show(decode(c.value)),
    })) };
  }).filter(({ changes }) => changes.length > 0);
  return { index, isPartial: Boolean(history.more_keys) || history.cut_below > 0 };
}

/** @type {(call: Call) => Promise<Pages>} */
async function readPages(call) {
  const file = await call("inspect/file", { cells: mostCells });
  const bucket = file.buckets.find((/** @type {{ name: string }} */ b) => b.name === "key");
  const perCell = Number(file.cell_pages);
  return {
    count: Number(file.pages), bytes: Number(file.file_bytes), freeBytes: file.file_bytes - file.in_use_bytes, perCell,
    leaves: Number(bucket?.leaf ?? 0), records: Number(bucket?.keys ?? 0),
    cells: file.cells.map((/** @type {{ free?: number }} */ { free = 0 }, /** @type {number} */ i) =>
      free <= Math.min(perCell, file.pages - i * perCell) / 2),
  };
}

/**
 * readTree follows the last child of each branch. It leaves out pages that a commit has freed in the meantime. Such a
 * commit also changes a meta page, so the next call of readStorage reads the tree again.
 * @type {(call: Call, metas: Tree["metas"]) => Promise<Tree>}
 */
async function readTree(call, metas) {
  /** @type {(page: number) => Promise<{ elements: { text: string, child: string }[], [field: string]: any }>} */
  const read = async (page) => ({ elements: [], ...await call("inspect/page", { page, limit: 2000 }), page });
  const { root } = validOf({ metas });
  let list = await read(root);
  while (list.kind === "branch" && !list.bucket) {
    list = await read(Number(list.elements.filter((e, i) => i === 0 || e.text <= "from bucket key").at(-1)?.child));
  }
  const top = numberIn(/page (\d+)/, list.elements.find((e) => e.text.startsWith("bucket key,"))?.text);
  const branches = [];
  let level = top ? [await read(top)] : [];
  for (let last = level.at(-1); last?.kind === "branch"; last = level.at(-1)) {
    branches.push(last.page);
    level = await Promise.all(last.elements.slice(-mostLeaves).map((e) => read(Number(e.child))));
  }
  const leaves = level.filter((p) => p.kind === "leaf" && p.bucket === "key").map((p) => ({
    page: p.page, bytes: (1 + Number(p.overflow ?? 0)) * p.page_size, count: p.elements.length,
    changes: p.elements.slice(-mostRecords).map(({ text }) => {
      const [, verb, key = ""] = /: (put|delete) (.*)/.exec(text) ?? [];
      return { revision: numberIn(/revision (\d+)/, text), key, isTombstone: verb === "delete" };
    }),
  }));
  return { metas, root, branches, leaves };
}

/** @type {(stored: Stored) => Change[]} returns the changes in the index, oldest first */
export const changesOf = ({ index }) => index.flatMap((entry) => entry.changes).sort((a, b) => a.revision - b.revision);

/** @type {(stored: Stored) => Leaf[]} returns the leaves. A bucket without pages of its own has one with the page 0 */
export function leavesOf(stored) {
  const { leaves, records: count } = stored.pages;
  if (leaves > 0 || stored.tree.leaves.length > 0) return stored.tree.leaves;
  return [{ page: 0, bytes: 0, count, changes: changesOf(stored).slice(0, count).slice(-mostRecords) }];
}

/** @type {(stored: Stored) => number} returns the latest revision in the file */
export const savedOf = (stored) => leavesOf(stored).at(-1)?.changes.at(-1)?.revision ?? 0;
