// The position in a recording, and the buttons that move it.
import { html, useEffect, useRef, useState } from "../ui.js";
import { isFramed } from "../framed.js";
import { advance, outruns, speeds } from "./pace.js";

const frame = 33, stillFrame = 800; // ms between two pictures, normally and with reduced motion
const instant = 0.01; // ms; even while time is stopped, each request takes less than this
// In the playground, the picture plays a command of the terminal faster, and skips what is left after some time.
const commandFlight = 500, mostCommandLag = 2500; // ms

// usePlayer moves through a recording. cluster can stop and continue the cluster that is being recorded: { hold, release, step }, or null.
// A recording without a cluster starts at the moment `from`.
//
// usePlayer returns, among others, time and paused: the moment to show, and whether the picture stands still at that moment.
export function usePlayer(recording, cluster, still, from = recording.start) {
  const [time, setTime] = useState(cluster ? recording.time : from);
  const [target, setTarget] = useState(cluster ? Infinity : from); // play until then; Infinity follows the recording as it grows
  const [speed, setSpeed] = useState(0);
  const now = useRef(time), holds = useRef(null); // holds: set while this page stops the cluster
  const go = (t) => { now.current = t; setTime(t); };

  const deadline = useCommands(() => { go(recording.time); setTarget(Infinity); });
  const rests = isFramed && time >= Math.min(target, recording.time);

  useEffect(() => {
    if (rests) return undefined;
    let timer = 0, last = performance.now();
    const tick = (at) => {
      timer = requestAnimationFrame(tick);
      const end = Math.min(target, recording.time), left = end - now.current;
      if (left > 0 && (left < instant || at > (deadline.current ?? Infinity))) go(end);
      if (at - last < (still ? stillFrame : frame)) return;
      const passed = Math.min(at - last, 2 * stillFrame);
      last = at;
      if (left < instant) return;
      const flight = deadline.current === null ? speeds[speed].flight : commandFlight;
      const next = cluster && outruns(recording) ? end
        : still ? recording.next(now.current) ?? end
        : advance(recording, now.current, passed, flight, Boolean(cluster));
      go(Math.min(end, next));
    };
    timer = requestAnimationFrame(tick);
    return () => cancelAnimationFrame(timer);
  }, [recording, target, speed, still, rests]);

  // While the cluster stands still, only the user can change something. Show it, even if the picture has stopped in the past.
  useEffect(() => {
    if (holds.current) setTarget(Infinity);
  }, [recording.acted]);

  const hold = async () => {
    if (!cluster || holds.current) return;
    const own = holds.current = {};
    await cluster.hold(() => { if (holds.current === own) holds.current = null; });
  };
  const release = () => {
    holds.current = null;
    return cluster.release();
  };
  useEffect(() => () => { if (holds.current) release(); }, []);

  // until plays up to the time t. If the recording has no message after t, it follows the running cluster.
  const until = (t) => setTarget(recording.next(t) === undefined && cluster ? Infinity : t);
  const seek = (t) => {
    hold();
    setTarget(t);
    go(t);
  };
  const stopped = target < Infinity || !cluster || recording.clock === "held";
  return {
    time, speed, setSpeed, seek, atEnd: time > recording.time - instant,
    paused: stopped && time > Math.min(target, recording.time) - instant,
    play() {
      if (!cluster && now.current >= recording.time) go(recording.start);
      if (cluster && (holds.current || recording.clock === "held")) release();
      setTarget(Infinity);
    },
    async pause() {
      setTarget(now.current);
      await hold();
      until(now.current);
    },
    async step() {
      await hold();
      const next = recording.next(now.current);
      if (next === undefined) await cluster?.step();
      until(next ?? recording.time);
    },
    back() { seek(recording.previous(now.current) ?? recording.start); },
  };
}

// useCommands calls start when the terminal of the playground starts a command. It returns a reference to the time at
// which the picture must show the present. This is null once the user works in the console, and wants slow motion.
function useCommands(start) {
  const deadline = useRef(isFramed ? 0 : null), latest = useRef();
  latest.current = start;
  useEffect(() => {
    const ended = new AbortController();
    const on = (event, handle) => document.addEventListener(event, handle, { signal: ended.signal });
    const extend = () => { deadline.current = performance.now() + mostCommandLag; };
    on("commandstart", () => { latest.current(); extend(); });
    on("commandend", extend);
    for (const event of ["pointerdown", "keydown"]) on(event, () => { deadline.current = null; });
    return () => ended.abort();
  }, []);
  return deadline;
}

export function Player({ player, recording, live, children }) {
  const { time, paused, atEnd, speed } = player;
  return html`<div class="player" role="group" aria-label="Time">
    <button aria-label="Back to the previous message" title="Previous message" onClick=${player.back}>◂</button>
    <button class="main" onClick=${paused ? player.play : player.pause}>${live ? (paused ? "Let time run" : "Stop time") : paused ? "Play" : "Pause"}</button>
    <button aria-label="Step to the next message" title="Next message" onClick=${player.step}>▸</button>
    <input type="range" aria-label="Time" min=${recording.start} max=${recording.time} step="1" value=${time} aria-valuetext=${seconds(time)} onInput=${(e) => player.seek(Number(e.target.value))} />
    <output>${seconds(time)}${live && atEnd ? " now" : ""}</output>
    ${live && outruns(recording) ? html`<span class="muted">${recording.clock} × real time</span>`
      : html`<select aria-label="Speed" value=${speed} onChange=${(e) => player.setSpeed(Number(e.target.value))}>
        ${speeds.map(({ name }, i) => html`<option value=${i}>${name}</option>`)}</select>`}
    ${children}
  </div>`;
}

const seconds = (ms) => `${(ms / 1000).toFixed(2)} s`;
