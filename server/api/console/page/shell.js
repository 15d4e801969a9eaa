// These functions return the bash command lines that are equivalent to clicks. Some depend on the selected member, so their first argument
// is the result of useApp.
import { asText, encode } from "./bytes.js";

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

const dash = 0x2d;
const mostTyped = 400; // maximum number of bytes of a value in a command line

// post returns a call of the JSON API. It is used for keys that no argument can contain.
function post(member, path, body) {
  const url = member?.url || "";
  const files = url.startsWith("https:") ? ' --cacert "$ETCDCTL_CACERT" --cert "$ETCDCTL_CERT" --key "$ETCDCTL_KEY"' : "";
  return `curl${files} ${url}/v3/${path} -d ${word(JSON.stringify(body))}`;
}

// keyLine returns "ctl verb rest key", or a call of the JSON API if no argument can contain the key.
export function keyLine({ ctl, member }, verb, key, rest, path, body) {
  const quoted = argument(key);
  if (quoted === null) return post(member, path, body);
  return [ctl, verb, ...(rest ? [rest] : []), ...(key[0] === dash ? ["--"] : []), quoted].join(" ");
}

// putLine returns the command line that puts a value. Long values are read from a file, and binary ones from a pipe.
export function putLine({ ctl, member }, key, value, lease) {
  const quoted = argument(key);
  if (quoted === null) return post(member, "kv/put", { key: encode(key), value: encode(value.subarray(0, mostTyped)) });
  const flags = lease ? ` --lease=${lease}` : "";
  const text = asText(value);
  if (value.length > mostTyped) return `${ctl} put${flags} ${quoted} < value`;
  if (text === null) return `printf '${escapes(value)}' | ${ctl} put${flags} ${quoted}`;
  const dashes = key[0] === dash || value[0] === dash ? " --" : "";
  return `${ctl} put${flags}${dashes} ${quoted} ${word(text)}`;
}

// restoreLine returns the command line that writes the value of an older revision again, byte for byte.
export function restoreLine(ctl, key, revision, size) {
  const quoted = argument(key);
  if (quoted === null) return `# not possible in a command line: the key contains a zero byte`;
  return `${ctl} get ${quoted} --rev=${revision} --print-value-only | head -c ${size} | ${ctl} put ${quoted}`;
}

// endpoint returns the flag that sends a command to a specific member.
export const endpoint = (member) => `--endpoints=${(member?.url || "").replace("http://", "")}`;
