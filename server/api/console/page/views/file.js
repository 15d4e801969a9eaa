// The view File: the files of all members over time, and below them the inside of one file.
// @ts-check
import { html, useEffect, useLayoutEffect, useRef, useState } from "../ui.js";
import { Stale } from "../age.js";
import { call } from "../api.js";
import { useApp } from "../app.js";
import { Chart } from "../chart/chart.js";
import { fileOf, liveRun, readDays } from "../chart/days.js";
import { isFramed } from "../framed.js";
import { Failure } from "../parts.js";
import { usePoll } from "../poll.js";
import { Recovery } from "./recovery.js";
import { Storage } from "./storage.js";
import { Usage } from "./usage.js";
import { Writers } from "./writers.js";

/**
 * @typedef {import("../chart/days.js").Days} Days
 * @typedef {{ id: string, number: number, here: boolean, raft?: object }} Member
 */

/** @type {Days | null | undefined} kept while another view is shown; null if the member is too old for the request */
let known;

export function File() {
  const { cluster, member, settings, scale, route, suggest } = useApp();
  /** @type {Member[]} */ const members = cluster.members;
  const asked = member?.raft ? member : members.find((m) => m.raft) ?? member;
  /** @type {{ value?: Days | null, error: ?Error }} */
  const { value: days = known, error } = usePoll(async (/** @type {AbortSignal} */ signal) => {
    const latest = await readDays((path, body) => call(asked.number, path, body, { signal }), known ?? undefined);
    if (!signal.aborted) known = latest;
    return latest;
  }, [asked?.number], known === null ? 60000 : 1000);

  // The member with an alarm is the one to look into.
  const alarmed = days?.members.find((day) => liveRun(day)?.last.alarmed);
  const own = days?.members.find(({ id }) => id === member?.id), present = own && liveRun(own)?.last;
  useEffect(() => {
    const full = members.find(({ id, here }) => here && id === alarmed?.id);
    if (alarmed && full && !present?.alarmed) suggest(full.number);
  }, [alarmed?.id]);

  const inside = useRef();
  const scrollTo = (/** @type {string} */ part) => {
    const main = inside.current.closest("main");
    const distance = inside.current.getBoundingClientRect().top - main.getBoundingClientRect().top;
    main.scrollTop = part === "inside" ? main.scrollTop + distance : 0;
  };
  useLayoutEffect(() => {
    if (!route.query.page) scrollTo(route.part);
  }, [route.part, Boolean(days)]);

  // Next to the chart, the steps of a recovery would give away the answers of labs.
  const isLesson = settings.lab || isFramed, recovery = html`<${Recovery} key=${member?.number} />`;
  return html`<section class="view" aria-label="File"><${Stale} />
    <${Failure} error=${error} what="the files over time" />
    <div class=${isLesson ? "file-parts" : "file-parts wide"}>
      ${days?.members.length ? html`<${Chart} days=${days} selected=${member?.id} scale=${scale} />`
        : html`<p class="muted">${days === null ? "This member keeps no record of its file." : "Reading…"}</p>`}
      ${!isLesson && html`<div class="file-steps">${recovery}
        <p class="actions"><span class="muted">Show</span>
          <button onClick=${() => scrollTo("")}>↑ the chart</button>
          <button onClick=${() => scrollTo("inside")}>↓ the pages</button></p></div>`}
      <div ref=${inside}><${Storage} key=${member?.number} bytes=${present && fileOf(present)} /></div></div>
    <${OnceSeen} key=${member?.number}><div class="halves"><${Usage} />
      <div class="column"><${Writers} />${isLesson && recovery}</div></div></${OnceSeen}>
  </section>`;
}

/**
 * OnceSeen shows its content once the user has scrolled to it. For the space by prefix, a member reads its whole file.
 * @param {{ children: unknown }} props
 */
function OnceSeen({ children }) {
  const place = useRef(), [isSeen, setSeen] = useState(false);
  useEffect(() => {
    const observer = new IntersectionObserver((all) => all.some((it) => it.isIntersecting) && setSeen(true));
    observer.observe(place.current);
    return () => observer.disconnect();
  }, []);
  return html`<div class="once-seen" ref=${place}>${isSeen && children}</div>`;
}
