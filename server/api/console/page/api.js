// Calls of the JSON API. They go to the member that serves the page or, through `upkeep local`, to any member.
import { awaitCommand, isDeferred } from "./passing.js";

export class CallError extends Error {
  // code is the gRPC status code, or 0 if there is none.
  constructor(message, code, status) {
    super(message);
    this.code = code;
    this.status = status;
  }
  // Whether the member is too old for the call.
  get unknown() { return this.code === 12 || this.status === 404 || this.status === 501; }
  // Whether authentication is on, and the user's token is missing or no longer valid.
  get nameless() { return this.code === 16 || /user name is empty|invalid auth token/.test(this.message); }
  // Whether the member did not answer.
  get unreachable() { return this.status === 502 || this.status === 0; }
}

const kept = (name) => { try { return sessionStorage.getItem(name) || ""; } catch { return ""; } };
const keep = (name, value) => { try { sessionStorage.setItem(name, value); } catch { /* the value is then lost when the page is reloaded */ } };

let settings = { control: false, program: "upkeepctl", lab: false };
let consoleToken = "", userToken = "";

const givenToken = () => /^#token=(.+)$/.exec(location.hash)?.[1];

// begin removes the console's token from the address bar, where others could read it, and returns the settings.
export async function begin() {
  const given = givenToken();
  if (given) {
    keep("upkeep-console", given);
    history.replaceState(null, "", location.pathname + "#/");
  }
  consoleToken = given || kept("upkeep-console");
  userToken = kept("upkeep-user");
  // An address that differs only in its token does not load the page again.
  addEventListener("hashchange", () => givenToken() && location.reload());
  // The back button can return to a page that the browser has kept since before a logout.
  addEventListener("pageshow", () => userToken !== kept("upkeep-user") && newPage());
  const response = await fetch("settings.json");
  settings = await response.json();
  return settings;
}

/** newPage replaces the page, and with it all that it has read, watches, or shows in its list of commands. */
function newPage() {
  document.body.style.display = "none"; // the member may be slow to answer
  location.reload();
}

/** @type {(member: number, name: string, password: string) => Promise<void>} continues as a user, on a new page */
export async function logIn(member, name, password) {
  userToken = ""; // the member would refuse a token that has expired
  const { token } = await call(member, "auth/authenticate", { name, password });
  keep("upkeep-user", token);
  keep("upkeep-user-name", name);
  if (kept("upkeep-user") !== token) throw new Error("To log in, allow this site to store data in the browser.");
  newPage();
}

/** logOut continues without a user, on a new page. */
export function logOut() {
  keep("upkeep-user", "");
  keep("upkeep-user-name", "");
  history.replaceState(null, "", location.pathname + location.hash.split("?")[0]); // the parameters name keys
  newPage();
}

export const userName = () => userToken && kept("upkeep-user-name");

const headers = () => ({
  "Content-Type": "application/json",
  ...(settings.control ? { "Upkeep-Console-Token": consoleToken } : {}),
  ...(userToken ? { Authorization: userToken } : {}),
});

/** @type {(send: () => Promise<Response>) => Promise<Response>} sends a request once no command defers it */
async function inTurn(send) {
  for (;;) {
    const response = await send();
    if (!isDeferred(response)) return response;
    await awaitCommand(() => attempt("cluster", "GET"));
  }
}

const request = (path, method, body, options) => inTurn(() => attempt(path, method, body, options));

// By default, the page waits longer than a member does, which gives up after 7 s and then names the cause.
async function attempt(path, method, body, { timeout = 15000, signal } = {}) {
  const late = timeout === Infinity ? new AbortController().signal : AbortSignal.timeout(timeout);
  try {
    return await fetch(path, { method, headers: headers(), body, signal: signal ? AbortSignal.any([signal, late]) : late });
  } catch (err) {
    if (signal?.aborted) throw err;
    throw new CallError(late.aborted ? `no answer within ${timeout / 1000} s` : "no connection", 0, 0);
  }
}

async function fail(response) {
  const text = (await response.text()).trim();
  let code = 0, message = text || response.statusText;
  try {
    ({ code = 0, message = text } = JSON.parse(text));
  } catch { /* not JSON: the response comes from a proxy */ }
  throw new CallError(message, code, response.status);
}

const at = (member, path) => settings.control ? `members/${member}/v3/${path}` : `../v3/${path}`;

// call sends a request to a member, and returns its response.
export async function call(member, path, body = {}, options) {
  const response = await request(at(member, path), "POST", JSON.stringify(body), options);
  if (!response.ok) await fail(response);
  return response.json();
}

// stream passes each message of a response to the function receive, until the response ends. `stall` can pause a stream
// that has a name.
export async function stream(member, path, body, receive, { signal, name } = {}) {
  const ask = () => fetch(at(member, path), { method: "POST", headers: { ...headers(), ...(name ? { "Upkeep-Console-Stream": name } : {}) }, body: JSON.stringify(body), signal });
  // The browser may send the request on a connection that is just being closed. It repeats a GET in this case, but not a POST.
  const response = await inTurn(() => ask().catch((error) => { if (signal?.aborted) throw error; return ask(); }));
  if (!response.ok) await fail(response);
  await readLines(response, (message) => {
    if (message.error) throw new CallError(message.error.message, message.error.code || 0, response.status);
    receive(message.result);
  });
}

// readLines calls receive with the value in each line of a response, until the response ends.
async function readLines(response, receive) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; ;) {
    const { done, value } = await reader.read();
    if (done) return;
    const lines = (rest + value).split("\n");
    rest = lines.pop();
    lines.filter(Boolean).forEach((line) => receive(JSON.parse(line)));
  }
}

// local sets no time limit by default. A command can run for minutes, other requests may wait for it, and giving up would interrupt it.
async function local(path, method, body, options = { timeout: Infinity }) {
  const response = await request(path, method, body && JSON.stringify(body), options);
  if (!response.ok) await fail(response);
  return response.json();
}

// Requests that `upkeep local` answers itself.
export const processes = () => local("cluster", "GET", undefined, { timeout: 10000 });
export const command = (line) => local("cluster/command", "POST", { command: line });
// hold stops virtual time for as long as this page is open, and returns the output of the command that stops it. ended is called once the
// page no longer holds time.
export async function hold(ended) {
  const closed = new AbortController();
  addEventListener("pagehide", () => closed.abort(), { once: true }); // a browser may keep the connections of a page that was left
  const response = await fetch("cluster/hold", { method: "POST", headers: headers(), signal: closed.signal });
  if (!response.ok) await fail(response);
  return new Promise((held, failed) => {
    readLines(response, ({ text }) => held(text)).catch(() => {}).finally(() => { ended(); failed(new Error("the connection has ended")); });
  });
}
export const recording = (after, options) => local(`recording?after=${after}`, "GET", undefined, options);
export const stall = (name, stalled) => local("streams/" + name, "POST", { stalled });
export const lab = (path = "", body, options) => local("lab" + path, body ? "POST" : "GET", body, options);
// labAgain makes the program replace its cluster with a clean one.
export async function labAgain() {
  const response = await request("lab/again", "POST", "{}");
  if (!response.ok) await fail(response);
}
// Only the playground answers this request.
export const lastGet = () => local("last-get", "GET");
