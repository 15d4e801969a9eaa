// Reads a key from every member, with and without linearizability, to compare the answers.
import { html, useState } from "../ui.js";
import { Action } from "../action.js";
import { useAnswer } from "../answer.js";
import { useApp } from "../app.js";
import { call } from "../api.js";
import { caughtUp } from "../moment.js";
import { encodeText, decode, show } from "../bytes.js";
import { count } from "../format.js";
import { commandLine, word } from "../shell.js";

export function Reads() {
  const { cluster, ctl, perform } = useApp();
  const [key, setKey] = useState("");
  const [answers = {}, setAnswers] = useAnswer([key]);
  const here = cluster.members.filter((m) => m.here && !m.removed);
  const read = (serializable) => {
    const line = commandLine(`${ctl} get`, [word(key)], `${serializable ? "--consistency=s " : ""}--endpoints=$e`);
    const endpoints = here.map((m) => m.url.replace("http://", "")).join(" ");
    return perform({ line: `for e in ${endpoints}; do ${line}; done`, same: true, run: async () => {
      let good = 0;
      await Promise.all(here.map(async (m) => {
        let text;
        try {
          const { kvs, header } = await call(m.number, "kv/range", { key: encodeText(key), serializable }, { timeout: 4000 });
          text = `${kvs ? show(decode(kvs[0].value), 24) : "no such key"} @ ${count(header.revision)}`;
          good++;
        } catch (err) {
          text = err.message;
        }
        await caughtUp();
        setAnswers((all) => ({ ...all, [m.number + (serializable ? "s" : "l")]: text }));
      }));
      return `${good} of ${here.length} members answered`;
    } });
  };
  return html`<form class="reads">
    <p class="actions"><input aria-label="Key" placeholder="key" required value=${key} onInput=${(e) => setKey(e.target.value)} />
      <${Action} submits act=${() => read(false)} question=${[key]}>Linearizable</${Action}>
      <${Action} disabled=${!key} act=${() => read(true)} question=${[key]}>Serializable</${Action}></p>
    <table><thead><tr><td></td><th>linearizable: the latest value, confirmed by the leader</th><th>serializable: the value on this member</th></tr></thead>
      <tbody>${here.map((m) => html`<tr><th>${m.name}</th><td>${answers[m.number + "l"] || "–"}</td><td>${answers[m.number + "s"] || "–"}</td></tr>`)}</tbody></table>
  </form>`;
}
