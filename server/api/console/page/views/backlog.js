// Makes a stalled watcher fall behind, by writing more than the buffers of its connection hold.
// @ts-check
import { call } from "../api.js";
import { encodeText } from "../bytes.js";
import { size } from "../format.js";
import { isSameRange } from "../ranges.js";
import { commandLine, word } from "../shell.js";
import { nameOf } from "./space.js";

/**
 * @typedef {import("../ranges.js").Range} Range
 * @typedef {{ member: { number: number }, prefix: string, range: Range, stalled: boolean, ended: AbortController }}
 *   Watch
 */

const valueBytes = 250000;
const mostPuts = 100; // the buffers usually hold about 5 MB
const reserveBytes = 4 << 20; // a file grows in steps, and only once the member has committed its batch

/** @type {(ctl: string, watch: Watch) => import("./defragment.js").Action} */
export function fallBehind(ctl, watch) {
  const key = watch.prefix + "fill", { number } = watch.member;
  const put = `head -c ${valueBytes} /dev/zero | tr '\\0' x | ${commandLine(`${ctl} put`, [word(key)])}`;
  const request = { key: encodeText(key), value: encodeText("x".repeat(valueBytes)) };
  async function run() {
    let puts = 0;
    for (; watch.stalled && !watch.ended.signal.aborted && !await isBehind(watch); puts++) {
      if (puts === mostPuts) throw new Error(`the buffers still have room after ${size(puts * valueBytes)}`);
      await checkRoom(number);
      await call(number, "kv/put", request, { timeout: 30000 });
    }
    return `wrote ${size(puts * valueBytes)}`;
  }
  return { line: `until ${ctl} inspect watchers | grep -q stalled; do ${put}; done`, run };
}

/** @type {(watch: Watch) => Promise<boolean>} */
async function isBehind({ member, range }) {
  /** @type {{ watchers?: (Range & { state: string })[] }} */
  const { watchers = [] } = await call(member.number, "inspect/watchers", { limit: "200" });
  return watchers.some((it) => it.state === "stalled" && isSameRange(it, range));
}

/** @type {(member: number) => Promise<void>} fails if another put could raise the NOSPACE alarm */
async function checkRoom(member) {
  /** @type {{ members?: { file?: string, quota?: string }[] }} */
  const { members = [] } = await call(member, "upkeep/status");
  const full = members.find(({ file, quota }) => Number(quota) > 0 && Number(file) + reserveBytes > Number(quota));
  if (!full) return;
  throw new Error(`stopped, because the file of ${nameOf(full)} is close to its quota of ${size(full.quota)}. `
    + "Compact and defragment in the File view, and then try again");
}
