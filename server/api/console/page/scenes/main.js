// The program of a page with scenes. A page with one scene shows it at once. A page with several begins with their list, and the fragment
// of its address names the scene that is open.
import { html, render } from "../ui.js";
import { Contents } from "./contents.js";
import { filmOf } from "./film.js";
import { Scene } from "./scene.js";
import { Show } from "./show.js";

const { stories, footage } = JSON.parse(document.getElementById("data").textContent);
const several = stories.length > 1;
const root = document.documentElement;
const longestFrame = 100; // ms; a page that was hidden continues where it stopped

let open = -1, show = null; // the position of the open scene and its state; -1 and null for the list
let blank = false;

function draw() {
  const scale = parseFloat(getComputedStyle(root).fontSize) / 13; // the lengths of the pictures are made for letters of 13 px
  const act = (action) => (...args) => { actions[action](...args); draw(); };
  root.classList.toggle("blank", blank);
  render(show ? html`<${Scene} key=${open} ...${{ show, scale, act, several }} isLast=${open === stories.length - 1} />` : html`<${Contents} stories=${stories} />`, document.body);
}

function load() {
  open = several ? stories.findIndex((s) => `#${s.name}` === location.hash) : 0;
  show = open < 0 ? null : new Show(stories[open], filmOf(footage[open]), () => matchMedia("(prefers-reduced-motion: reduce)").matches);
  draw();
}

// go opens another scene, or the list if there is no scene at this position.
function go(position) {
  if (!several) return;
  history.pushState(null, "", `#${stories[position]?.name ?? ""}`);
  load();
}

const actions = {
  next: () => show && !show.hasEnded ? show.next() : go(open + 1),
  back: () => show?.step > 0 ? show.back() : show && go(open - 1),
  toggle: () => show ? show.toggle() : go(0),
  first: () => show?.jump(0),
  last: () => show?.jump(show.story.steps.length - 1),
  jump: (step) => show.jump(step),
  choose: (position) => show?.choose(position),
  blank: () => { blank = !blank; },
  fill: () => { (document.fullscreenElement ? document.exitFullscreen() : root.requestFullscreen?.())?.catch(() => {}); },
};

// A presenter's remote sends PageDown and PageUp or arrow keys, F5 to start a presentation, and "." or "b" to blank the screen.
const keys = {
  ArrowRight: "next", ArrowDown: "next", PageDown: "next", ArrowLeft: "back", ArrowUp: "back", PageUp: "back",
  " ": "toggle", Home: "first", End: "last", f: "fill", F5: "fill", b: "blank", ".": "blank",
};

const openAnswer = '.options button[aria-pressed="false"]';

addEventListener("keydown", (e) => {
  const action = keys[e.key] ?? keys[e.key.toLowerCase()], choice = "123456789".indexOf(e.key);
  if (e.ctrlKey || e.altKey || e.metaKey || !action && choice < 0) return;
  e.preventDefault();
  if (blank) actions.blank();
  else if (e.key === " " && document.activeElement?.matches(openAnswer)) document.activeElement.click();
  else if (action) actions[action]();
  else actions.choose(choice);
  draw();
});
// Some browsers click the button that has the focus when the space bar is released.
addEventListener("keyup", (e) => { if (e.key === " ") e.preventDefault(); });
addEventListener("click", () => { if (blank) { actions.blank(); draw(); } });
addEventListener("hashchange", load);
addEventListener("resize", draw);

let last;
function tick(now) {
  requestAnimationFrame(tick);
  const passed = Math.max(0, Math.min(now - (last ?? now), longestFrame));
  last = now;
  if (!blank && show?.pass(passed)) draw();
}

root.classList.add("scenes");
load();
requestAnimationFrame(tick);
