// Keys and values are bytes. The API encodes them in base64, and the page shows them as text.

export function decode(base64) {
  const raw = atob(base64 || "");
  const bytes = new Uint8Array(raw.length);
  for (let i = 0; i < raw.length; i++) bytes[i] = raw.charCodeAt(i);
  return bytes;
}

export function encode(bytes) {
  const piece = 0x8000; // arguments that one call can take
  let raw = "";
  for (let i = 0; i < bytes.length; i += piece) raw += String.fromCharCode(...bytes.subarray(i, i + piece));
  return btoa(raw);
}

export const encodeText = (text) => encode(new TextEncoder().encode(text));

// The key and the range end that select all keys in a request.
export const zero = "AA==";

// prefixEnd returns the range end for all keys that begin with these bytes.
export function prefixEnd(bytes) {
  for (let i = bytes.length - 1; i >= 0; i--) {
    if (bytes[i] < 255) {
      const end = bytes.slice(0, i + 1);
      end[i]++;
      return encode(end);
    }
  }
  return zero;
}

// rangeOf returns the fields of a request for all keys that begin with prefix, which is a string.
export function rangeOf(prefix) {
  if (!prefix) return { key: zero, range_end: zero };
  const bytes = new TextEncoder().encode(prefix);
  return { key: encode(bytes), range_end: prefixEnd(bytes) };
}

const exactly = { fatal: true, ignoreBOM: true }; // by default, a byte order mark at the start is dropped
const strict = new TextDecoder("utf-8", exactly);
// Control characters, and characters that change the direction of text or have no width.
const hidden = /[\u0000-\u001f\u007f-\u009f\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ufff0-\ufffb]/g;

// asText returns bytes as text, or null if they contain characters that cannot be typed.
export function asText(bytes) {
  try {
    const text = strict.decode(bytes);
    return text.search(hidden) < 0 ? text : null;
  } catch {
    return null;
  }
}

/**
 * wholeCharacters returns the start of a truncated value without the incomplete character in which it may end.
 * @type {(bytes: Uint8Array) => Uint8Array}
 */
export function wholeCharacters(bytes) {
  try {
    return new TextEncoder().encode(new TextDecoder("utf-8", exactly).decode(bytes, { stream: true }));
  } catch {
    return bytes; // they are no text
  }
}

const likeEscape = /\\(?=x[0-9a-f]{2})/g;

// show returns bytes as a single line of text. Unless they are UTF-8, all bytes but those of plain ASCII are escaped.
export function show(bytes, most = Infinity) {
  const enough = 4 * (most + 1);
  const head = bytes.length > enough ? wholeCharacters(bytes.subarray(0, enough)) : bytes;
  let text;
  try {
    text = strict.decode(head).replace(likeEscape, "\\x5c").replace(hidden, visible);
  } catch {
    text = Array.from(head, escaped).join("");
  }
  const characters = text.length > most ? Array.from(text) : text;
  return characters.length > most ? (typeof characters === "string" ? characters : characters.slice(0, most - 1).join("")) + "…" : text;
}

/** @type {(c: string) => string} */
const visible = (c) => c === "\n" ? "⏎" : c === "\t" ? "⇥" : "\\u" + c.charCodeAt(0).toString(16).padStart(4, "0");

function escaped(byte) {
  return byte >= 0x20 && byte < 0x7f && byte !== 0x5c ? String.fromCharCode(byte) : "\\x" + byte.toString(16).padStart(2, "0");
}
