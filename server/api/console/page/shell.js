// These functions return the bash command lines that are equivalent to clicks. Some depend on the selected member, so their first argument
// is the result of useApp.
import { asText, decode, encode, prefixEnd, zero } from "./bytes.js";

// word quotes a string as a single argument.
export function word(text) {
  text = String(text);
  return /^[A-Za-z0-9_@%+=:,./-]+$/.test(text) ? text : "'" + text.replaceAll("'", "'\\''") + "'";
}

const escapes = (bytes) => Array.from(bytes, (b) => "\\x" + b.toString(16).padStart(2, "0")).join("");

// argument quotes bytes as a single argument. It returns null if they contain a zero byte, because no argument can contain one.
function argument(bytes) {
  const text = asText(bytes);
  if (text !== null) return word(text);
  return bytes.includes(0) ? null : "$'" + escapes(bytes) + "'";
}

/** @type {(quoted: string) => boolean} */
const looksLikeFlag = (quoted) => /^(-|'-|\$'\\x2d)/.test(quoted);

const mostTyped = 400; // maximum number of bytes of a value in a command line

/**
 * commandLine joins the start of a command, its quoted arguments, and further flags. If an argument looks like a flag,
 * all flags come first, and "--" ends them.
 * @type {(start: string, args: string[], flags?: string) => string}
 */
export function commandLine(start, args, flags = "") {
  const hasDash = args.some(looksLikeFlag);
  return (hasDash ? [start, flags, "--", ...args] : [start, ...args, flags]).filter(Boolean).join(" ");
}

// post returns a call of the JSON API. It is used for keys that no argument can contain.
function post(member, path, body) {
  const url = member?.url || "";
  const files = url.startsWith("https:") ? ' --cacert "$ETCDCTL_CACERT" --cert "$ETCDCTL_CERT" --key "$ETCDCTL_KEY"' : "";
  return `curl${files} ${url}/v3/${path} -d ${word(JSON.stringify(body))}`;
}

const impossible = "# not possible in a command line: the key contains a zero byte";

// keyLine returns "ctl verb rest key", or a call of the JSON API if no argument can contain the key.
export function keyLine({ ctl, member }, verb, key, rest, path, body) {
  const quoted = argument(key);
  if (quoted === null) return post(member, path, body);
  return commandLine([ctl, verb, rest].filter(Boolean).join(" "), [quoted]);
}

/**
 * rangeArguments returns the arguments and the flag that select a range. An argument is null if it cannot be typed.
 * @type {(range: import("./ranges.js").Range) => { args: (string | null)[], flag: string }}
 */
function rangeArguments({ key, range_end: end }) {
  const first = key === zero && end ? "''" : argument(decode(key));
  if (!end) return { args: [first], flag: "" };
  if (end === prefixEnd(decode(key)) || (end === zero && key === zero)) return { args: [first], flag: "--prefix" };
  return end === zero ? { args: [first], flag: "--from-key" } : { args: [first, argument(decode(end))], flag: "" };
}

/** @type {(app: any, range: import("./ranges.js").Range, revision: number) => string} */
export function readLine({ ctl, member }, range, revision) {
  const { args, flag } = rangeArguments(range);
  if (args.includes(null)) return post(member, "kv/range", { ...range, revision });
  return commandLine(`${ctl} get`, args, `${flag} --rev=${revision}`.trim());
}

/**
 * watchLine returns the command line of a watch, from a revision or from now on. In this command, "--" begins a program
 * to run, so a key that looks like a flag needs the JSON API.
 * @type {(app: any, range: import("./ranges.js").Range, from: string) => string}
 */
export function watchLine({ ctl, member }, range, from) {
  const { args, flag } = rangeArguments(range);
  if (args.includes(null) || args.some(looksLikeFlag) || flag === "--from-key") {
    return post(member, "watch", { create_request: { ...range, start_revision: from || "0" } });
  }
  return [`${ctl} watch`, ...args, flag, from && `--rev=${from}`].filter(Boolean).join(" ");
}

// putLine returns the command line that puts a value. Long values are read from a file, and binary ones from a pipe.
// lease is in hexadecimal.
export function putLine({ ctl, member }, key, value, { lease = "", flags = "" } = {}) {
  const quoted = argument(key), isLong = value.length > mostTyped;
  if (quoted === null) {
    return isLong || lease ? impossible : post(member, "kv/put", { key: encode(key), value: encode(value) });
  }
  const start = `${ctl} put${lease ? ` --lease=${lease}` : ""}`, text = asText(value);
  if (isLong) return `${commandLine(start, [quoted], flags)} < value`;
  if (text === null) return `printf '${escapes(value)}' | ${commandLine(start, [quoted], flags)}`;
  return commandLine(start, [quoted, word(text)], flags);
}

// restoreLine returns the command line that writes the value of an older revision again, byte for byte.
export function restoreLine(ctl, key, revision, size) {
  const quoted = argument(key);
  if (quoted === null) return impossible;
  const get = commandLine(`${ctl} get`, [quoted], `--rev=${revision} --print-value-only`);
  return `${get} | head -c ${size} | ${commandLine(`${ctl} put`, [quoted])}`;
}

// endpoint returns the flag that sends a command to a specific member.
export const endpoint = (member) => `--endpoints=${(member?.url || "").replace("http://", "")}`;
