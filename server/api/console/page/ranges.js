// Ranges of keys, as requests have them.
// @ts-check
import { decode, prefixEnd, show, zero } from "./bytes.js";

/** @typedef {{ key: string, range_end?: string }} Range both are in base64; without an end, it is a single key */

/** @type {(range: Partial<Range>) => string} */
export function rangeText({ key: encoded = zero, range_end: end }) {
  const key = decode(encoded), name = show(key, 60);
  if (!end) return name;
  if (end === zero) return encoded === zero ? "all keys" : `${name} and above`;
  return end === prefixEnd(key) ? name + "…" : `${name} to ${show(decode(end), 60)}`;
}

/** @typedef {{ from: string, to: string }} Span has one character for each byte. to is exclusive */

const endless = "\u0100"; // greater than any byte

/** @type {(range: Partial<Range>) => Span} */
function spanOf({ key, range_end: end }) {
  const from = atob(key || zero);
  return { from, to: !end ? from + "\0" : end === zero ? endless : atob(end) };
}

/** @type {(span: Span) => Range} */
const rangeOfSpan = ({ from, to }) =>
  to === from + "\0" ? { key: btoa(from) } : { key: btoa(from), range_end: to === endless ? zero : btoa(to) };

/** @type {(wanted: Range, allowed: Partial<Range>[]) => Range[]} returns the allowed parts of a range, lowest first */
export function intersect(wanted, allowed) {
  const whole = spanOf(wanted);
  const spans = allowed.map(spanOf)
    .map(({ from, to }) => ({ from: from > whole.from ? from : whole.from, to: to < whole.to ? to : whole.to }))
    .filter(({ from, to }) => from < to).sort((a, b) => a.from < b.from ? -1 : 1);
  /** @type {Span[]} */ const joined = [];
  for (const span of spans) {
    const last = joined.at(-1);
    if (!last || span.from > last.to) joined.push(span);
    else if (span.to > last.to) last.to = span.to;
  }
  return joined.map(rangeOfSpan);
}

/** @type {(a: Range, b: Range) => boolean} */
export const isSameRange = (a, b) => a.key === b.key && a.range_end === b.range_end;
