// The frame of the page: the views, the selection of a member, and the list of commands at the bottom.
import { html, render, useState, useEffect, useCallback, useRef } from "./ui.js";
import { begin, call, logOut, userName } from "./api.js";
import { usePoll } from "./poll.js";
import { absence, isRunning, look, revisionOf, unanswered } from "./cluster.js";
import { App } from "./app.js";
import { Boundary } from "./boundary.js";
import { count } from "./format.js";
import { Commands } from "./commands.js";
import { isFramed } from "./framed.js";
import { homeOf } from "./home.js";
import { Login } from "./login.js";
import { Lab } from "./lab.js";
import { asShown, caughtUp, useMoment } from "./moment.js";
import { Role } from "./parts.js";
import { isWaiting, usePassing } from "./passing.js";
import { useRoute } from "./route.js";
import { History } from "./views/history.js";
import { Replication } from "./views/replication.js";
import { File } from "./views/file.js";
import { Watchers } from "./views/watchers.js";
import { Maintenance } from "./views/maintenance.js";

const views = [
  ["history", "History", History],
  ["replication", "Replication", Replication],
  ["file", "File", File],
  ["watchers", "Watchers", Watchers],
  ["maintenance", "Maintenance", Maintenance],
];

const sizes = ["", "large", "huge"];

const passingText = "Time passes for a command, such as advance. This page continues once the command has ended.";

let actions = 0; // the number of commands since the page was opened

function Page({ settings }) {
  const [route, go] = useRoute();
  const before = useRef(), home = useRef(""); // home is the view that the page opens with
  const [chosen, choose] = useState(null);
  const [login, setLogin] = useState(false);
  const [size, setSize] = useState(0);
  const [dark, setDark] = useState(() => matchMedia("(prefers-color-scheme: dark)").matches);
  const [log, setLog] = useState([]);
  const { value: latest, error, again } = usePoll(async (/** @type {AbortSignal} */ signal) => {
    const now = await look(settings, before.current, signal);
    if (isWaiting()) return undefined; // the members are late only because of a command
    before.current = now;
    home.current ||= await homeOf(settings, before.current.members, signal);
    return before.current;
  }, []);
  const isPassing = usePassing();
  const known = asShown(useMoment(latest));
  const cluster = known && error ? unanswered(known, error) : known;

  useEffect(() => {
    document.documentElement.dataset.size = sizes[size];
  }, [size]);

  useEffect(() => {
    document.querySelector("nav [aria-current]")?.scrollIntoView({ block: "nearest", inline: "nearest" });
  }, [route.view]);

  const shown = useRef(), used = useRef(null); // used is the name of the view in which the user has clicked or typed
  if (used.current !== route.view) used.current = null;
  const use = () => { used.current = route.view; };
  const member = shown.current = cluster && memberToShow(cluster, chosen, shown.current, used.current !== null);
  const number = member?.number ?? 0;

  const ask = useCallback((path, body, options) => call(number, path, body, options), [number]);
  const perform = useCallback(async ({ line, same = false, early = false, run }) => {
    const entry = { id: ++actions, line, same, state: "running", text: "" };
    const set = (change) => setLog((all) => all.map((e) => e.id === entry.id ? { ...e, ...change } : e));
    setLog((all) => [...all.slice(-49), entry]);
    try {
      const text = await run();
      if (!early) await caughtUp();
      set({ state: "done", text: text || "done" });
      again();
      return true;
    } catch (err) {
      if (!early) await caughtUp();
      if (err.nameless) setLogin(true);
      set({ state: "failed", text: err.message });
      return false;
    }
  }, [again]);

  useEffect(() => {
    const press = (e) => {
      if (e.ctrlKey || e.metaKey || e.altKey || e.target.closest("input, textarea, select")) return;
      if (e.key >= "1" && e.key <= String(views.length)) go(views[e.key - 1][0]);
      else if (e.key === "Backspace") history.back();
      else return;
      e.preventDefault();
    };
    addEventListener("keydown", press);
    return () => removeEventListener("keydown", press);
  }, []);

  if (error?.status === 401 && !cluster) return html`<main class="alone"><h1>Upkeep</h1><p>${error.message}</p></main>`;
  if (!cluster && isPassing) return html`<main class="alone"><h1>Upkeep</h1><p role="status">${passingText}</p></main>`;
  if (!cluster) return html`<main class="alone"><h1>Upkeep</h1><p role="status">${error ? `${error.message}. Is the program that serves this page still running?` : "Connecting to the members…"}</p></main>`;

  const nameless = login || cluster.members.some((m) => m.error?.nameless);
  const [, title, View] = views.find(([name]) => name === (route.view || home.current)) || views[0];
  const hasLab = settings.lab && !isFramed;
  const suggest = (other) => choose((it) => it ?? other);
  const app = {
    settings, cluster, member, choose, suggest, call: ask, perform, ctl: settings.program, again, route, go,
    scale: [1, 1.25, 1.6][size],
    performed: log.filter((e) => e.state !== "running").map((e) => e.id).join(),
  };
  return html`<${App.Provider} value=${app}>
    <header>
      <a class="skip" href="#main" onClick=${(e) => { e.preventDefault(); document.getElementById("main").focus(); }}>Skip to the content</a>
      ${!isFramed && html`<h1 class="brand">Upkeep</h1>`}
      <nav aria-label="Views">${views.map(([name, title, it], i) => html`
        <a href=${"#/" + name} aria-current=${it === View ? "page" : null} title=${`Key ${i + 1}`}>${title}</a>`)}</nav>
      <${Members} cluster=${cluster} member=${member} choose=${choose} />
      <span class="figures" title="The latest revision of the selected member">revision <b>${member?.raft ? count(revisionOf(member)) : "–"}</b></span>
      ${userName() && html`<button class="quiet" title="Authentication is on"
        onClick=${logOut}>Log out ${userName()}</button>`}
      <button class="quiet" title="Larger letters" aria-label="Larger letters" onClick=${() => setSize((n) => (n + 1) % sizes.length)}>Aa</button>
      <button class="quiet" title="Light or dark" aria-label="Light or dark" onClick=${() => { document.documentElement.dataset.theme = dark ? "light" : "dark"; setDark(!dark); }}>◐</button>
    </header>
    <div class=${hasLab ? "with lab" : "with"}>
      ${hasLab && html`<${Boundary} what="The lab"><${Lab} /></${Boundary}>`}
      <main id="main" tabindex="-1" onClickCapture=${use} onInputCapture=${use}>${nameless ? html`<${Login} />`
        : html`<${Boundary} key=${title} what=${`The view “${title}”`}><${View} /></${Boundary}>`}</main>
    </div>
    <${Warnings} cluster=${cluster} member=${member} error=${error} version=${settings.version}
      isPassing=${isPassing} />
    ${(!isFramed || log.length > 0) && html`<${Commands} log=${log} />`}
  </${App.Provider}>`;
}

/**
 * memberToShow returns the member that the user has chosen, or else the leader. If the user works in the view, or if no
 * leader answers, the previous member stays as long as it runs. The views start anew for another member, so an election
 * or a late answer would otherwise clear the user's input, and send the next click elsewhere.
 * @template {{number: number, here: boolean, raft?: object, error?: object}} Member
 * @param {{members: Member[], leader?: Member}} cluster
 * @param {?number} chosen
 * @param {Member | undefined} previous
 * @param {boolean} isInUse
 */
function memberToShow({ members, leader }, chosen, previous, isInUse) {
  const here = members.filter((m) => m.here);
  const stays = here.find((m) => m.number === previous?.number && isRunning(m));
  const usual = isFramed && here.find(isRunning) || leader; // in the playground, commands go to the first member
  return here.find((m) => m.number === chosen) || (isInUse && stays) || here.find((m) => m === usual)
    || stays || here.find((m) => m.raft) || members[0];
}

// Members selects the member whose state the views show.
function Members({ cluster, member, choose }) {
  const here = cluster.members.filter((m) => m.here && !m.removed);
  return html`<div class="members" role="radiogroup" aria-label="Member">${here.map((m) => html`
    <button role="radio" aria-checked=${m === member} onClick=${() => choose(m.number)}
      title=${`Show ${m.name}: ${m.raft?.role || absence(m)}`}><${Role} member=${m} /> ${m.name}</button>`)}</div>`;
}

// newer returns whether version a is newer than version b. It compares 1.10.0 with 1.9.0 by their numbers.
const newer = (a, b) => a.localeCompare(b, "en", { numeric: true }) > 0;

// Warnings explains what does not work, and what still does. It is below the view, so that the view does not move when a warning appears.
function Warnings({ cluster, member, error, version, isPassing }) {
  const texts = isPassing ? [passingText] : [];
  const answering = cluster.members.filter((m) => m.raft);
  if (error) texts.push(`This page cannot be updated: ${error.message}.`);
  else if (member?.error?.code === 7) {
    texts.push(`${userName() || "This user"} has no permission to see the state of raft, which requires the role root. `
      + "History shows the keys that this user may read.");
  } else if (member?.error && !member.error.nameless) {
    texts.push(member.error.unknown ? `${member.name} runs an older version than this page, and cannot show its internal state.` : `${member.name} does not answer: ${member.error.message}.`);
  } else if (member?.here && !member.raft && member.state && member.state !== "serving") {
    const state = member.state === "exited" ? "has exited" : `is ${member.state}`;
    texts.push(`${member.name} ${state}. Select another member, or start this one again in the view Replication.`);
  }
  const its = member?.raft?.member.version;
  if (its && newer(its, version)) texts.push(`${member.name} runs version ${its}, but this page has version ${version}, and may not show everything.`);
  if (!error && answering.length && answering.every((m) => !Number(m.raft.leader || 0))) {
    texts.push("There is no leader: writes and linearizable reads fail. Serializable reads still work, and so does this page.");
  }
  return texts.length ? html`<div class="warnings" role="alert">${texts.map((t) => html`<p>${t}</p>`)}</div>` : null;
}

const settings = await begin();
render(html`<${Page} settings=${settings} />`, document.body);
