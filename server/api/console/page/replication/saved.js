// The program of a saved page: it plays the recording that the page contains.
import { html, render } from "../ui.js";
import { Recording } from "./recording.js";
import { Stage } from "./stage.js";

const { recording: file, source, from } = JSON.parse(document.getElementById("data").textContent);
const recording = new Recording();
recording.add(file);
render(html`<main class="replication view"><h1>${file.note}</h1><${Stage} recording=${recording} source=${source} from=${from} /></main>`, document.body);
