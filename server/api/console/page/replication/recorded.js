// The picture of a running cluster in virtual time, which the student can stop and continue.
import { html, useEffect } from "../ui.js";
import { Action } from "../action.js";
import { useApp } from "../app.js";
import { hold } from "../api.js";
import { isFramed } from "../framed.js";
import { follow, reach } from "../moment.js";
import { typed } from "./actions.js";
import { outruns } from "./pace.js";
import { savePage, useSource } from "./save.js";
import { Stage } from "./stage.js";

export function Recorded({ recording, error, again, member, chooseMember, more, actions }) {
  const { scale, perform, choose } = useApp();
  const source = useSource();
  // Without new events, the picture cannot catch up. In the playground, the terminal has already shown the result.
  useEffect(() => error || isFramed ? undefined : follow(again), [Boolean(error)]);
  const run = async (line) => { await perform({ ...typed(line), early: true }); await again(); };
  const cluster = {
    async hold(ended) {
      choose(member); // keep this member selected, although it may not answer while time is stopped
      if (!await perform({ ...typed("hold"), early: true, run: () => hold(ended) })) ended();
      await again();
    },
    release: () => run("release"), step: () => run("step"),
    drop: (message) => run(`drop ${message}`), delay: (message, ms) => run(`delay ${message} ${ms}ms`),
  };
  const save = (time) => html`${outruns(recording)
    && html`<${Action} act=${() => run("clock 1")}>Slow down to see messages</${Action}>`}
    <button onClick=${() => savePage(recording, source, time)}>Save as a page</button>`;
  return html`<${Stage} ...${{ recording, cluster, source, scale, member, chooseMember, more, actions }} buttons=${save} shows=${(state) => reach(recording.shownSince(state.time), state.members)} />`;
}
