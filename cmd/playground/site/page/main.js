// The page. Its address selects one of three screens: the map, a scene or a text to read, or a cluster.
import { Bench, progress, showPhase } from "./bench.js";
import { Course, addressOf } from "./course.js";
import { byID, element } from "./dom.js";
import { loadJSON, loadProgram } from "./files.js";
import { format, obstacleTo, parse } from "./link.js";
import { onward, showMap, showTrail } from "./map.js";
import { guidedReading } from "./reading.js";
import { readSnapshot } from "./upload.js";

/** @typedef {import("./link.js").Link} Link */

const notice = byID("notice", HTMLElement), reader = byID("reader", HTMLElement);
const file = byID("file", HTMLInputElement), share = byID("share", HTMLButtonElement);

const course = new Course(await loadJSON("course.json").catch((error) => {
  notify(error.message);
  throw error;
}));

/** @type {Bench | undefined} */ let bench;
let lesson = "";
/** @type {File | undefined} is being checked; another file or another screen takes its place */ let upload;

/** @param {string} text */
function notify(text) {
  notice.hidden = !text;
  notice.textContent = text;
}

/** @type {(screen: "map" | "reader" | "bench", name: string) => void} ends the current screen, and shows another one */
function enter(screen, name) {
  bench?.close();
  bench = undefined;
  upload = undefined;
  lesson = name;
  notify("");
  reader.replaceChildren();
  byID("code", HTMLDialogElement).close();
  byID("show-guide", HTMLInputElement).checked = true;
  for (const id of ["map", "reader", "bench"]) byID(id, HTMLElement).hidden = id !== screen;
  showTrail(course, name);
}

function complete() {
  course.complete(lesson);
  showTrail(course, lesson);
}

/** @type {(link: Link, snapshot?: Uint8Array) => void} */
function open(link, snapshot) {
  enter("bench", link.lesson);
  const host = { notify, acceptDrops, complete, onward: () => onward(course, link.lesson) };
  bench = new Bench(link, { ...host, begin: (other) => begin(other, snapshot) });
  bench.open(snapshot);
}

/**
 * begin opens a link in a new entry of the browser's history, so that Back returns to the current cluster.
 * @type {(link: Link, snapshot?: Uint8Array) => void}
 */
function begin(link, snapshot) {
  history.pushState(null, "", obstacleTo(link) ? `#lesson=${encodeURIComponent(link.lesson)}` : format(link));
  open(link, snapshot);
}

/** @param {string} name */
function openScene(name) {
  enter("reader", name);
  const frame = element("iframe", { src: `${name}.html`, title: course.titles[name], onload: () => frame.focus() });
  frame.dataset.next = new URL(addressOf(course.after(name)), location.href).href; // see console/scenes/scene.js
  frame.addEventListener("ended", complete, { once: true });
  reader.append(frame);
  loadProgram(progress); // for the lab that follows
}

/** @param {string} name */
async function openReading(name) {
  enter("reader", name);
  const parts = await guidedReading(name, course.titles[name], onward(course, name));
  if (lesson !== name) return;
  reader.replaceChildren(...parts);
  complete();
}

/** @param {string} address */
function openAddress(address) {
  const { hash } = new URL(address), name = new URLSearchParams(hash.slice(1)).get("read");
  history.replaceState(null, "", address); // the clock of the last cluster may have replaced it already
  if (name?.startsWith("scenes/") && course.chapterOf(name)) return openScene(name);
  if (name?.startsWith("source/") && course.chapterOf(name)) return openReading(name).catch((e) => notify(e.message));
  if (!hash || name !== null) {
    enter("map", "");
    if (hash) notify("This link names a lesson that does not exist. Choose one on the map.");
    return showMap(course);
  }
  try {
    const link = parse(hash);
    if (link.lesson !== "snapshot") return open({ ...link, lesson: course.nameOf(link.lesson) });
    enter("bench", "");
    return showPhase("This cluster had the data of a snapshot, which the page does not keep. "
      + "Drop the file here again, or press “Open a snapshot”.");
  } catch (error) {
    enter("bench", "");
    const reason = /** @type {Error} */ (error).message;
    return showPhase(`This link is invalid, because ${reason}. “Start again” opens an empty cluster.`);
  }
}

/** @param {File | undefined} snapshot */
async function openSnapshot(snapshot) {
  if (!snapshot) return;
  upload = snapshot;
  notify(`Checking ${snapshot.name}…`);
  try {
    const content = await readSnapshot(snapshot, progress);
    if (upload === snapshot) begin({ ...parse(""), lesson: "snapshot" }, content);
  } catch (error) {
    if (upload === snapshot) notify(/** @type {Error} */ (error).message);
  }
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

byID("again", HTMLElement).onclick = () => begin({ ...parse(""), lesson: course.chapterOf(lesson) ? lesson : "" });
byID("close", HTMLElement).onclick = () => byID("code", HTMLDialogElement).close();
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
addEventListener("hashchange", (event) => openAddress(event.newURL));
openAddress(location.href);
