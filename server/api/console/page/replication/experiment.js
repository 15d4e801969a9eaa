// An experiment: a cut-off leader accepts an entry, and loses it. The student first predicts the result.
import { html, useState } from "../ui.js";
import { Action } from "../action.js";
import { useApp } from "../app.js";
import { put, typed } from "./actions.js";
import { lastIndex } from "./state.js";
import { subject } from "./words.js";

// Experiment reads the results from state, the state that the picture shows. So no step begins before the picture has shown the previous one.
export function Experiment({ state, close }) {
  const app = useApp(), { cluster, perform } = app;
  const [old, setOld] = useState(null); // the number of the leader that was cut off
  const [begin, setBegin] = useState(0); // the last index before the experiment
  const [step, setStep] = useState(0);
  const [guess, setGuess] = useState("");
  const [isWaiting, setWaiting] = useState(false); // for a client that still waits, the member would repeat the put
  const lead = cluster.leader, before = state.members.get(old), name = before?.name;
  const isNew = (key) => (entry) => entry.index > begin && subject(entry) === key;
  const next = [...state.members.values()].find((m) => m.role === "leader" && m.running && !m.cut && m.number !== old);
  const hasRed = before?.entries.some(isNew("red")), blue = next?.entries.find(isNew("blue"));
  const isLost = state.losses.some((l) => l.member === old && isNew("red")(l.entry));
  const isLate = before?.cut && before.role !== "leader" && !hasRed;
  const connect = (entry) => [entry, () => {
    setGuess(entry);
    perform(typed(`join ${old}`));
  }];
  // Each step has actions: [label, function]. It waits until the picture shows what its text says. The next step follows, unless then names another.
  const steps = [{
    text: `${lead?.name || "The leader"} adds each write to its log as an entry, and sends this entry to the others. What happens to an entry that the others cannot receive?`,
    waits: !lead && "Wait for a leader…",
    actions: [[`Cut off ${lead?.name}, and put “red” there`, async () => {
      setOld(lead.number);
      setBegin(Math.max(...[...state.members.values()].map(lastIndex)));
      // A leader that has lost its majority soon stops accepting requests, so the put is sent immediately. Its result is not awaited,
      // because the leader cannot answer it.
      await perform({ ...typed(`cut ${lead.number}`), early: true });
      setWaiting(true);
      perform(put(app, lead, "red", "1", 5000)).finally(() => setWaiting(false));
    }]],
  }, isLate ? {
    text: `${name} stopped leading before the put arrived, so its log has no “red”. A leader steps down when it no longer hears from a majority.`,
    actions: [[`Connect ${name}, and start again`, () => { perform(typed(`join ${old}`)); }]],
    then: 0,
  } : {
    text: hasRed ? `Only ${name} has “red”, so the client gets no answer. The others no longer hear from their leader, and will elect a new one.` : `A client sends “red” to ${name}.`,
    waits: !hasRed ? `${name} does not have “red” yet…` : !next && "The others have no leader yet…",
    actions: [[`Put “blue” to ${next?.name}`, () => { perform(put(app, cluster.members.find((m) => m.number === next.number), "blue", "2")); }]],
  }, {
    text: blue && next.committed >= blue.index ? `${name} has “red”, and the others have “blue”. Which entry will all members have once ${name} is connected again?` : "A client sends “blue” to the new leader.",
    waits: !(blue && next.committed >= blue.index) ? "The others do not have “blue” yet…"
      : isWaiting && "The client of “red” has not given up yet…",
    actions: ["“red”", "“blue”", "both"].map(connect),
  }];
  const current = steps[step];
  const result = isLost ? `Yes, if the entry is not committed. ${name} has replaced “red” by the entries of the new `
    + `leader, so all members have “blue”${guess === "“blue”" ? ", as you predicted" : `; you predicted ${guess}`}. `
    + `Click the crossed-out “red” below the log of ${name} to see why.`
    : `You predict: ${guess}. ${name} is connected again. Watch its log.`;
  return html`<section class="experiment" aria-label="Experiment">
    <h2>Can a leader lose an entry? ${current && html`<span class="muted">Step ${step + 1} of ${steps.length}</span>`}<button class="quiet close" aria-label="Close" onClick=${close}>✕</button></h2>
    <p role="status">${current ? current.text : result}</p>
    ${current && html`<p class="actions">${current.waits ? html`<button disabled>${current.waits}</button>`
      : current.actions.map(([label, run]) => html`
        <${Action} key=${label} class=${current.actions.length > 1 ? "" : "main"}
          act=${() => { run(); setStep(current.then ?? step + 1); }}>${label}</${Action}>`)}</p>`}
  </section>`;
}
