// The page: it opens the cluster of its address, and keeps the address up to date.
import { fetchFrom } from "./bridge.js";
import { Cluster } from "./cluster.js";
import { byID, element } from "./dom.js";
import { format, parse } from "./link.js";
import { Terminal } from "./terminal.js";

/** @typedef {import("./link.js").Link} Link */

const mostSnapshotBytes = 32 << 20;
const groups = { lab: "Labs", rescue: "Missions", scenes: "After the scenes" };

const stage = byID("stage", HTMLElement), loading = byID("loading", HTMLElement), progress = byID("progress", HTMLProgressElement);
const notice = byID("notice", HTMLElement), lessons = byID("lessons", HTMLSelectElement), file = byID("file", HTMLInputElement);
const clock = byID("clock", HTMLButtonElement), share = byID("share", HTMLButtonElement);

/** @type {{ build: string, layout: object, lessons: { name: string, title: string }[] }} */
const contents = await (await fetch("contents.json", { cache: "no-cache" })).json();
/** @type {Promise<WebAssembly.Module>} */
const program = new Promise((resolve, reject) => {
  const loader = new Worker("loader.js", { type: "module" });
  loader.postMessage(contents);
  loader.onerror = () => reject(new Error("loader.js cannot be loaded"));
  loader.onmessage = ({ data }) => {
    if (typeof data === "number") {
      progress.value = data;
      return;
    }
    loader.terminate();
    (data instanceof Error ? reject : resolve)(data);
  };
});

let close = () => {}; // ends the cluster that is open
let lesson = "";

/**
 * showPhase replaces the console with a text.
 * @param {string} text
 * @param {number} [done] the position of the progress bar; without it, there is none
 */
function showPhase(text, done) {
  if (!loading.isConnected) stage.replaceChildren(loading);
  byID("phase", HTMLElement).textContent = text;
  progress.hidden = done === undefined;
  progress.value = done ?? 0;
  clock.disabled = share.disabled = true;
}

/** @param {string} text */
function notify(text) {
  notice.hidden = !text;
  if (notice.textContent !== text) notice.textContent = text;
}

/** @type {(link: Link) => string} returns why the address cannot hold a link, or "" */
function obstacleTo(link) {
  if (link.lesson === "snapshot") return "This cluster has the data of a snapshot, which no link can hold.";
  try {
    parse(format(link));
    return "";
  } catch (error) {
    return `The address no longer follows this cluster, because ${/** @type {Error} */ (error).message}.`;
  }
}

/**
 * open starts a cluster, and replays the steps of a link.
 * @param {Link} link
 * @param {Uint8Array} [snapshot]
 */
async function open(link, snapshot) {
  close();
  lessons.value = lesson = link.lesson;
  notify(link.build && link.build !== contents.build ? "This link comes from another version of the playground. The same steps may have other results." : "");
  let isLive = false, isClosed = false, obstacle = "";
  const current = () => ({ ...link, build: contents.build, steps: cluster.steps });
  /** @type {Cluster} */
  const cluster = new Cluster({
    step: (position, step) => terminal.add(position, step),
    // After a slow answer, a view rests for a long time. This event makes it ask at once.
    end: () => stage.querySelector("iframe")?.contentDocument?.dispatchEvent(new Event("visibilitychange")),
    file: (name, content) => terminal.offer(name, content),
    change() {
      if (!isLive) return;
      clock.textContent = cluster.isClockRunning ? "Freeze" : "Unfreeze";
      clock.title = cluster.isClockRunning ? "Stop the clock of the cluster" : "The clock of the cluster stands still. Any command starts it, too.";
      if (!link.lesson) terminal.showTour();
      if (!obstacle && (obstacle = obstacleTo(current()))) notify(obstacle);
      share.disabled = Boolean(obstacle);
      if (!obstacle) history.replaceState(null, "", format(current()));
    },
    failure(reason) {
      close();
      showPhase(`The cluster has ended: ${reason}`);
    },
  });
  const terminal = new Terminal(cluster, (position) => begin({ ...current(), steps: cluster.steps.slice(0, position) }, snapshot));
  close = () => {
    isLive = false;
    isClosed = true;
    cluster.close();
    terminal.close();
  };

  showPhase("Loading the program…", 0);
  const module = await program;
  if (isClosed) return;
  showPhase("Starting the members…", 1);
  await cluster.start({ module, seed: link.seed, lesson: link.lesson, snapshot });
  for (const [i, step] of link.steps.entries()) {
    showPhase(`Replaying step ${i + 1} of ${link.steps.length}…`, i / link.steps.length);
    await cluster.replay(step);
  }
  isLive = true;
  showConsole(fetchFrom(cluster));
  terminal.enable();
  clock.disabled = false;
  clock.onclick = () => cluster.runClock(!cluster.isClockRunning);
  cluster.runClock(link.steps.length === 0); // whoever opens a link first sees its state
}

/**
 * begin opens a link in a new entry of the browser's history, so that Back returns to the current cluster.
 * @param {Link} link
 * @param {Uint8Array} [snapshot]
 */
function begin(link, snapshot) {
  history.pushState(null, "", obstacleTo(link) ? "#" : format({ ...link, build: contents.build }));
  open(link, snapshot).catch(showFailure);
}

/** @param {Error} error */
function showFailure(error) {
  close();
  showPhase(`The playground cannot start: ${error.message}`);
}

/** @param {string} address */
function openAddress(address) {
  try {
    open(parse(new URL(address).hash)).catch(showFailure);
  } catch (error) {
    close();
    showPhase(`This link is invalid, because ${/** @type {Error} */ (error).message}. “Start again” opens an empty cluster.`);
  }
}

/** @param {ReturnType<typeof fetchFrom>} fetch */
function showConsole(fetch) {
  const frame = element("iframe", { src: "console/index.html", title: "The console" });
  frame.addEventListener("connect", () => {
    const inner = /** @type {Window} */ (frame.contentWindow), root = inner.document.documentElement;
    Object.assign(inner, { fetch });
    acceptDrops(inner);
    // The buttons of the console choose the theme and the size of letters.
    Object.assign(root.dataset, document.documentElement.dataset);
    new MutationObserver(() => Object.assign(document.documentElement.dataset, root.dataset)).observe(root, { attributes: true });
    try {
      sessionStorage.removeItem("upkeep-user"); // the console's token for an earlier cluster
    } catch { /* without storage, there is no such token */ }
  });
  stage.replaceChildren(frame);
}

/** @param {File | undefined} snapshot */
async function openSnapshot(snapshot) {
  if (!snapshot) return;
  if (snapshot.size > mostSnapshotBytes) notify(`${snapshot.name} is too large. The playground takes snapshots of at most ${mostSnapshotBytes >> 20} MiB.`);
  else begin({ ...parse(""), lesson: "snapshot" }, new Uint8Array(await snapshot.arrayBuffer()));
}

/** @param {Window} target */
function acceptDrops(target) {
  target.addEventListener("dragover", (event) => event.dataTransfer?.types.includes("Files") && event.preventDefault());
  target.addEventListener("drop", (event) => {
    if (!event.dataTransfer?.files.length) return;
    event.preventDefault();
    openSnapshot(event.dataTransfer.files[0]);
  });
}

for (const [kind, label] of Object.entries(groups)) {
  lessons.append(element("optgroup", { label }, ...contents.lessons.filter(({ name }) => name.startsWith(kind + "/")).map(({ name, title }) =>
    element("option", { value: name }, kind === "lab" ? `${name.replace("lab/", "Lab ")}: ${title}` : title))));
}
lessons.onchange = () => begin({ ...parse(""), lesson: lessons.value });
byID("again", HTMLElement).onclick = () => begin({ ...parse(""), lesson: contents.lessons.some(({ name }) => name === lesson) ? lesson : "" });
byID("open", HTMLElement).onclick = () => file.click();
file.onchange = () => openSnapshot(file.files?.[0]).then(() => { file.value = ""; });
share.onclick = async () => {
  try {
    await navigator.clipboard.writeText(location.href);
    share.textContent = "Copied";
    setTimeout(() => { share.textContent = "Copy link"; }, 1500);
  } catch {
    notify("The browser does not allow copying. Copy the address of this page yourself: it is the link.");
  }
};
acceptDrops(window);
addEventListener("hashchange", (event) => openAddress(event.newURL)); // the clock may have replaced location.hash already
openAddress(location.href);
