// The page of the database file that contains a revision.
import { html, useEffect } from "../ui.js";
import { useAnswer } from "../answer.js";
import { useApp } from "../app.js";
import { call } from "../api.js";
import { isRunning } from "../cluster.js";
import { decode } from "../bytes.js";

export function FilePage({ member, revision }) {
  const { cluster, choose } = useApp();
  const [page, setPage] = useAnswer([member, revision]);
  const here = cluster.members.find((m) => m.number === member && m.here && isRunning(m)); // undefined once the member has ended
  useEffect(() => {
    if (!here || !revision) return undefined;
    const ended = new AbortController();
    const ask = (page) => call(member, "inspect/page", { page: String(page), limit: "2000" }, { signal: ended.signal, timeout: Infinity });
    findPage(ask, revision).then(setPage, () => {}); // the file may change meanwhile, or the user may not read it
    return () => ended.abort();
  }, [member, revision]);
  return here && page && html`<p>${here.name} stores revision ${revision} on <a href=${`#/file?page=${page}`} onClick=${() => choose(member)}>page ${page} of its database file</a>.</p>`;
}

const mostLevels = 20;

// findPage returns the page of the bucket "key" that contains a revision, or null. ask returns a page.
async function findPage(ask, revision) {
  const metas = await Promise.all([ask(0), ask(1)]);
  const transaction = (meta) => Number(/\d+/.exec(meta.elements[0].text));
  const buckets = metas.sort((a, b) => transaction(b) - transaction(a))[0].elements.find((e) => e.child)?.child;
  let page = buckets, inBucket = false;
  for (let level = 0; level < mostLevels; level++) {
    const { kind, elements = [] } = await ask(page);
    if (inBucket && kind !== "branch") return elements.some((e) => revisionOf(e) === revision) ? Number(page) : null;
    const bucket = elements.find((e) => atob(e.key) === "key");
    const next = inBucket ? elements.findLast((e) => revisionOf(e) <= revision) || elements[0] : bucket;
    if (!next) return null;
    if (!next.child) return Number(page); // a small bucket is stored on the page of the list
    inBucket = true;
    page = next.child;
  }
  return null;
}

// revisionOf returns the revision in the stored key of a change: its first eight bytes.
function revisionOf(element) {
  const bytes = decode(element.key);
  return Number(new DataView(bytes.buffer).getBigUint64(0));
}
