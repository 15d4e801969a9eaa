// The actions on one member: a put through it, its process, its connections, and its role.
import { html } from "../ui.js";
import { Action } from "../action.js";
import { useApp } from "../app.js";
import { isLearner, isRunning } from "../cluster.js";
import { Sure, moveTo } from "../parts.js";
import { promote, remove, typed } from "./actions.js";
import { Put } from "./put.js";

export function Member({ member: m, children }) {
  const { settings, cluster, ctl, perform, choose } = useApp();
  const lead = cluster.leader, learner = isLearner(m, lead);
  if (m.removed) return html`<section class="act" aria-label=${`Actions on ${m.name}`}><span class="who">${m.name}</span> was removed from the cluster. Its data is still in its directory.${children}</section>`;
  const control = (/** @type {string} */ verb) => {
    choose(m.number); // the buttons stay with this member, even once it has ended
    return perform(typed(`${verb} ${m.number}`));
  };
  const button = (label, verb) => html`<${Action} act=${() => control(verb)} question=${[verb]}>${label}</${Action}>`;
  return html`<section class="act" aria-label=${`Actions on ${m.name}`}>
    <span class="who">${m.name}</span>
    ${m.here && isRunning(m) && html`<${Put} member=${m} />`}
    ${settings.control && m.here && (m.state === "exited" ? button("Start", "start") : html`
      ${m.cut ? button("Join", "join") : button("Cut off", "cut")}${m.state === "paused" ? button("Resume", "resume") : button("Pause", "pause")}${button("Kill", "kill")}${button("Stop", "stop")}`)}
    ${lead && m !== lead && m.raft && !learner && html`
      <${Action} act=${() => perform(moveTo(ctl, lead, m))}>Make leader</${Action}>`}
    ${lead && learner && html`<${Action} act=${() => perform(promote(ctl, lead, m))}>Promote</${Action}>`}
    ${lead && m !== lead && m.id && html`<${Sure} sure=${`Remove ${m.name} permanently?`} act=${() => perform(remove(ctl, lead, m))}>Remove</${Sure}>`}
    ${!settings.control && !m.here && m.url && html`<a class="button" href=${m.url + "/console/"}>Open its console</a>`}
    ${children}
  </section>`;
}
