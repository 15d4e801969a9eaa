// Adds a member to the cluster. `upkeep local` also starts its process; otherwise it must be started elsewhere.
import { html, useState } from "../ui.js";
import { Action } from "../action.js";
import { useApp } from "../app.js";
import { call } from "../api.js";
import { hex } from "../format.js";
import { commandLine, word } from "../shell.js";
import { Line } from "../parts.js";
import { typed } from "./actions.js";

export function Add() {
  const { settings, cluster, ctl, perform } = useApp();
  const [name, setName] = useState("");
  const [url, setURL] = useState("");
  const [learner, setLearner] = useState(true);
  if (settings.control) {
    return html`<div class="add"><p>A learner receives all data, but does not vote until it is promoted. A voter counts towards the majority immediately, even before it has received the data.</p>
      <p class="actions"><${Action} act=${() => perform(typed("add learner"))}>Add a learner</${Action}>
        <${Action} act=${() => perform(typed("add"))}>Add a voter</${Action}></p></div>`;
  }
  const line = commandLine(`${ctl} member add`, [word(name || "NAME")],
    `--peer-urls=${word(url || "http://HOST:2380")}${learner ? " --learner" : ""}`);
  const add = () => perform({ line, same: true, run: async () => {
    const { member } = await call((cluster.leader || cluster.members[0]).number, "cluster/member/add",
      { peerURLs: [url], isLearner: learner }, { timeout: 10000 });
    return `added ${hex(member.ID)}; start it with --initial-cluster-state=existing`;
  } });
  return html`<form class="add">
    <label>Name <input required value=${name} onInput=${(e) => setName(e.target.value)} /></label>
    <label>Peer URL <input type="url" required placeholder="http://host:2380" value=${url} onInput=${(e) => setURL(e.target.value)} /></label>
    <label class="check"><input type="checkbox" checked=${learner} onChange=${(e) => setLearner(e.target.checked)} /> as a learner, without a vote</label>
    <${Line}>${line}</${Line}>
    <p class="actions"><${Action} class="main" submits act=${add} question=${[line]}>Add</${Action}></p></form>`;
}
