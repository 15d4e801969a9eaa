// A tour of a full database, which is the guide of a cluster without a lesson.
import { byID, commandText, element, paragraphs } from "./dom.js";
import { forEtcd } from "./guide.js";

/** @type {[text: string, line: string][]} */
const stops = [
  ["Store a key. The picture shows its revision, and the pages that are written.", "upkeepctl put greeting hello"],
  ["Read it.", "etcdctl get greeting"],
  ["Save a backup. Your browser downloads the file.", "upkeepctl snapshot save backup.db"],
  ["Overwrite one key until the files reach their quota of 16 MiB.", "fill"],
  ["The cluster has raised an alarm, and refuses all writes that need space.", "upkeepctl alarm list"],
  ["The old values fill the files. Delete them, and their pages become free.", "upkeepctl compact --physical $rev"],
  ["The files are mostly free, but as large as before. Pack the rest into new files.", "upkeepctl defrag --cluster"],
  ["The alarm does not end by itself.", "upkeepctl alarm disarm"],
  ["Writes work again.", "upkeepctl put newkey 123"],
  ["Upkeep can take these three steps by itself.", "upkeepctl maintenance policy set --auto-recover-nospace --recover-keep-revisions=1 --settle=1s"],
  ["Fill the files again.", "fill"],
  ["Let time pass until the alarm has ended.", "advance until=no-alarm"],
  ["The cluster has recorded each step, and the reason for it.", "upkeepctl maintenance history"],
  ["Now make a mistake.", "upkeepctl del greeting"],
  ["The backup can undo it. Look up its hash, which is the first value.", "upkeepctl snapshot status backup.db"],
  ["Return the running cluster to the backup.", "upkeepctl restore --online backup.db --confirm HASH"],
  ["The key is back.", "upkeepctl get greeting"],
];

/** @param {string} like */
const introduction = (like) => `Three members run in this tab${like === "etcd" ? ", and behave like etcd" : ""}. `
  + "Type any command of `etcdctl`, or paste one from etcd's manual. "
  + "`kill leader` causes a fault, and `help` lists all commands.\n\n"
  + "To start from your own data, drop a snapshot on this page.";

/** @type {(link: import("./link.js").Link, run: (line: string) => void) => void} suggests the next command */
export function showTour({ like, steps }, run) {
  let next = 0;
  for (const step of steps) {
    const wanted = stops[next]?.[1].replace("HASH", "");
    if ("run" in step && wanted && forEtcd(step.run).startsWith(forEtcd(wanted))) next++;
  }
  const [text, pattern] = stops[next] ?? ["", ""];
  const hash = () => [...byID("log", HTMLElement).innerText.matchAll(/([0-9a-f]{1,8}), \d+, \d+, /g)].at(-1)?.[1];
  const line = forEtcd(pattern).replace("HASH", (word) => hash() ?? word);
  const button = element("button", { onclick() {
    button.disabled = true;
    run(line);
  } }, "Run");
  byID("guide", HTMLElement).replaceChildren(
    element("hgroup", {}, element("p", { className: "kicker" }, "Sandbox"), element("h1", {}, "Your own cluster")),
    element("div", { className: "prose" }, element("section", {}, ...paragraphs(introduction(like))),
      element("section", { id: "tour", hidden: !line },
        element("h2", { className: "kicker" }, `A tour · ${next + 1} of ${stops.length}`), element("p", {}, text),
        element("p", { className: "command due" }, commandText(line), button))));
}
