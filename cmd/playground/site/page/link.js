// The fragment of the page's address, which holds the seed, the view and the steps:
//
//	#seed=7&lesson=lab/3&sh=etcdctl+put+a+1&wait=5&sh=kill+leader
//
// Anybody can write a link, so parse accepts only requests to the cluster in this tab, of limited number and size.

/**
 * @typedef {{ run: string } | { input: string, to: number } | { wait: number } | { end: number }
 *   | { call: { path: string, body: string, user: string, stream: string } }} Step
 *   a script, lines for the script at a position, seconds that pass, the interruption of the step at a position, or a
 *   request of the console.
 * @typedef {{ seed: number, lesson: string, like: string, build: string, view: string, steps: Step[] }} Link
 *   like says whether the members of a sandbox behave like "etcd" or like "upkeep"
 */

const mostSteps = 1000, mostCharacters = 100_000, mostSeconds = 3600;

const callPath = /^(members\/\d{1,3}\/v3\/[a-z/-]+|cluster\/(command|hold)|streams\/[\w-]+|lab\/[a-z]+)$/;

/** @type {(text: string, most: number) => number} */
function number(text, most) {
  if (!/^\d{1,10}$/.test(text) || Number(text) > most) throw new Error(`“${text.slice(0, 20)}” is not a number up to ${most}`);
  return Number(text);
}

/** @type {(kind: string, text: string, position: number) => Step} */
function parseStep(kind, text, position) {
  if (kind === "sh") return { run: text };
  if (kind === "input") return { input: text.replace(/^\d+ ?/, ""), to: number(text.split(" ")[0], position - 1) };
  if (kind === "wait") return { wait: number(text, mostSeconds) };
  if (kind === "end") return { end: number(text, position - 1) };
  const [, path = "", user, stream, body] = /^(\S+) (\S*) (\S*) (.*)$/s.exec(text) ?? [];
  if (kind === "call" && callPath.test(path)) return { call: { path, body, user, stream } };
  throw new Error(`step ${position + 1} is not a command for the cluster`);
}

/** @type {(fragment: string) => Link} throws an error that explains why a link is invalid */
export function parse(fragment) {
  if (fragment.length > mostCharacters) throw new Error(`it has more than ${mostCharacters} characters`);
  /** @type {Link} */
  const link = { seed: Math.floor(Math.random() * 1e6), lesson: "", like: "", build: "", view: "", steps: [] };
  for (const [name, text] of new URLSearchParams(fragment.replace(/^#/, ""))) {
    if (name === "seed") link.seed = number(text, 2 ** 32 - 1);
    else if (name === "lesson" || name === "build") link[name] = text.slice(0, 100);
    else if (name === "like") link.like = text;
    else if (name === "view") link.view = /^[a-z]{1,20}$/.test(text) ? text : "";
    else link.steps.push(parseStep(name, text, link.steps.length));
  }
  // Steps without this field were recorded with members that behave like Upkeep.
  link.like ||= link.steps.length > 0 ? "upkeep" : "etcd";
  if (!["etcd", "upkeep"].includes(link.like)) throw new Error("“like” is neither “etcd” nor “upkeep”");
  if (link.steps.length > mostSteps) throw new Error(`it has more than ${mostSteps} steps`);
  if (link.steps.reduce((sum, step) => sum + ("wait" in step ? step.wait : 0), 0) > mostSeconds) throw new Error("its clock runs for more than an hour");
  return link;
}

/** @type {(link: Link) => string} */
export function format({ seed, lesson, like, build, view, steps }) {
  const cluster = lesson ? [["lesson", lesson]] : [["like", like]];
  const fields = new URLSearchParams([["seed", String(seed)], ...cluster, ["build", build]]);
  if (view) fields.append("view", view);
  for (const step of steps) {
    if ("call" in step) fields.append("call", [step.call.path, step.call.user, step.call.stream, step.call.body].join(" "));
    else if ("run" in step) fields.append("sh", step.run);
    else if ("input" in step) fields.append("input", `${step.to} ${step.input}`);
    else for (const [kind, value] of Object.entries(step)) fields.append(kind, String(value));
  }
  return "#" + fields.toString().replaceAll("%2F", "/");
}

/** @type {(link: Link) => string} returns why the address cannot hold a link, or "" */
export function obstacleTo(link) {
  if (link.lesson === "snapshot") return "This cluster has the data of a snapshot, which no link can hold.";
  try {
    parse(format(link));
    return "";
  } catch (error) {
    return `The address no longer follows this cluster, because ${/** @type {Error} */ (error).message}.`;
  }
}
