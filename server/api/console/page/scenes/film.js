// The pictures of a scene. A film has:
//
//   cues                  for each step { from, until }: its words appear at the time `from`, and the picture stops at `until`
//   advance(time, ms)     the time to show after some ms on the screen
//   picture(time, scale)  the elements that show a time
import { html } from "../ui.js";
import { Files } from "./files.js";
import { History, layoutOf } from "./history.js";
import { Queues } from "./queues.js";
import { raftFilm } from "./raft.js";
import { Storage } from "./storage.js";

const perFrame = 700; // ms

export const filmOf = (footage) => footage.recording ? raftFilm(footage) : storeFilm(footage);

// In a film of the store, the time is a position in the list of frames. A frame appears as soon as the time has left the previous one.
function storeFilm({ frames, cues }) {
  const layout = frames[0].history && layoutOf(frames);
  return {
    cues: cues.map(({ from, until }, i) => ({ from: from === cues[i - 1]?.until ? from : from - 0.999, until })),
    advance: (time, ms) => time + ms / perFrame,
    picture(time) {
      const frame = frames[Math.ceil(time)];
      if (frame.queues) return html`<div class="store"><${Queues} frame=${frame} frames=${frames} /></div>`;
      return html`<div class="store">
        <${layout ? History : frame.storage ? Storage : Files} ...${{ frame, frames, layout }} />
        <div class="clients"><${Client} frame=${frame} />${frame.watcher && html`<${Watcher} watcher=${frame.watcher} />`}</div></div>`;
    },
  };
}

const Client = ({ frame: { sender = "client", request, answer, refused } }) => html`<p class=${refused ? "party client refused" : "party client"}>
  <b>${sender}</b>${request && html`<span class="request">${request}</span><span class="response">${refused ? "✕" : "→"} ${answer}</span>`}</p>`;

const Watcher = ({ watcher: { state, refused, copy } }) => html`<p class=${refused ? "party watcher refused" : "party watcher"}>
  <b>watcher</b><span class="response">${refused && "✕ "}${state}</span>
  <span class="copy">its copy: ${Object.entries(copy).map(([key, value]) => `${key} = ${value}`).join(", ")}</span></p>`;
