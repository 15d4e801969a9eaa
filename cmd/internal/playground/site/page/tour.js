// The tour of docs/tour.md, as a suggestion above the command line.

/** @type {[text: string, line: string][]} */
const stops = [
  ["Store a key. The picture shows its way through the three logs.", "upkeepctl put greeting hello"],
  ["Read it. The commands of etcdctl work, too.", "etcdctl get greeting"],
  ["Save a backup. Your browser downloads the file.", "upkeepctl snapshot save backup.db"],
  ["Overwrite one key until the files reach their quota of 16 MiB.", "fill"],
  ["The cluster has raised an alarm, and refuses all writes that need space.", "upkeepctl alarm list"],
  ["The old values fill the files. Delete them, and look at the view File.", "upkeepctl compact --physical $rev"],
  ["The files are mostly free, but as large as before. Rewrite them.", "upkeepctl defrag --cluster"],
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

/**
 * nextStop returns the stop that follows the steps, or undefined at the end of the tour.
 * @param {import("./link.js").Step[]} steps
 * @param {() => string} output returns the text of the terminal
 */
export function nextStop(steps, output) {
  let next = 0;
  for (const step of steps) if ("run" in step && next < stops.length && step.run.startsWith(stops[next][1].replace("HASH", ""))) next++;
  if (next === stops.length) return undefined;
  const [text, line] = stops[next];
  const hash = () => [...output().matchAll(/([0-9a-f]{1,8}), \d+, \d+, /g)].at(-1)?.[1] ?? "HASH";
  return { text: `Tour, ${next + 1} of ${stops.length}: ${text}`, line: line.replace("HASH", hash) };
}
