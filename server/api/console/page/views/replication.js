// The view Replication: the logs of all members, the messages between them, and the actions that change both.
import { html, useEffect, useState } from "../ui.js";
import { useApp } from "../app.js";
import { Failure } from "../parts.js";
import { Add } from "../replication/add.js";
import { Experiment } from "../replication/experiment.js";
import { FilePage } from "../replication/filepage.js";
import { Files } from "../replication/files.js";
import { useRecording } from "../replication/live.js";
import { Member } from "../replication/member.js";
import { Reads } from "../replication/reads.js";
import { Recorded } from "../replication/recorded.js";
import { Reported } from "../replication/reported.js";

export function Replication() {
  const { settings, cluster, member, choose } = useApp();
  const { recording, error, again } = useRecording();
  const [other, setOther] = useState(null); // a selected member that this page can show only as a row of the picture
  const [trying, tryIt] = useState(false);
  const shown = cluster.members.find((m) => m.number === other) || member;
  useEffect(() => setOther(null), [member?.number]);
  const parts = {
    member: shown?.number,
    chooseMember(number) {
      const here = cluster.members.some((m) => m.number === number && m.here);
      if (here) choose(number);
      setOther(here ? null : number);
    },
    more: ({ member, index, lost }, state) => !lost && state.members.get(member)?.saved >= index
      && html`<${FilePage} member=${member} revision=${state.revisions.get(index)} />`,
  };
  const actions = (state) => html`
    ${shown && html`<${Member} key=${shown.number} member=${shown}>
      ${settings.control && !trying && html`<button class="apart" onClick=${() => tryIt(true)}>Can a leader lose an entry?</button>`}</${Member}>`}
    ${trying && html`<${Experiment} state=${state} close=${() => tryIt(false)} />`}`;
  return html`<section class="replication view" aria-label="Replication">
    <${Failure} error=${error} what="the recording" />
    ${recording === undefined ? !error && html`<p class="muted">Loading the recording…</p>`
      : recording ? html`<${Recorded} ...${parts} recording=${recording} error=${error} again=${again} actions=${actions} />`
      : html`<${Reported} ...${parts} actions=${actions} />`}
    <${Details} title="Read from every member"><${Reads} /></${Details}>
    <${Details} title="Add a member"><${Add} /></${Details}>
    <${Details} title="The files of the log"><${Files} key=${member?.number} /></${Details}>
  </section>`;
}

// Details hides content that is not always needed. The content exists only while it is open.
function Details({ title, children }) {
  const [open, setOpen] = useState(false);
  return html`<details class="more" open=${open} onToggle=${(e) => setOpen(e.target.open)}><summary>${title}</summary>${open && children}</details>`;
}
