// Formatting of numbers for people.

const grouped = new Intl.NumberFormat("en-US");
export const count = (n) => grouped.format(Number(n || 0));

// size formats a number of bytes with up to three digits. Its units are powers of 1024, like those of quotas.
export function size(bytes) {
  let n = Number(bytes || 0);
  const sign = n < 0 ? "−" : "";
  n = Math.abs(n);
  for (const unit of ["B", "KiB", "MiB", "GiB"]) {
    if (n < 1000) return sign + (unit === "B" || n >= 100 ? Math.round(n) : n.toPrecision(n < 10 ? 2 : 3)) + " " + unit;
    n /= 1024;
  }
  return sign + n.toPrecision(3) + " TiB";
}

// span formats a duration in its two largest units.
export function span(milliseconds) {
  const s = Math.max(0, Math.round(milliseconds / 1000));
  if (milliseconds < 1000) return Math.max(0, Math.round(milliseconds)) + " ms";
  const parts = [[Math.floor(s / 86400), "d"], [Math.floor(s / 3600) % 24, "h"], [Math.floor(s / 60) % 60, "min"], [s % 60, "s"]];
  const first = parts.findIndex(([n]) => n > 0);
  return parts.slice(first, first + 2).filter(([n]) => n > 0).map(([n, unit]) => `${n} ${unit}`).join(" ");
}

export const percent = (part, whole) => whole > 0 ? Math.round(100 * part / whole) + " %" : "–";

// hex formats an ID, which is a 64-bit number, like upkeepctl.
export const hex = (id) => BigInt(id || 0).toString(16);

export const plural = (n, one, many = one + "s") => `${count(n)} ${Number(n) === 1 ? one : many}`;

// list joins names: "m1, m2 and m3".
export const list = (names) => names.length > 1 ? `${names.slice(0, -1).join(", ")} and ${names.at(-1)}` : names[0] || "";

export const clock = (nanoseconds) => new Date(Number(nanoseconds) / 1e6).toLocaleTimeString([], { hour12: false });

// seconds returns a range of seconds since the Unix epoch, as upkeepctl prints and accepts it.
export function seconds(from, to) {
  const text = (second) => new Date(second * 1000).toISOString().replace(".000", "");
  return from === to ? text(from) : `${text(from)}..${text(to)}`;
}

// distinct returns a function that shortens a name to a number of letters. It omits the beginning that the name has in common with another one,
// so that both remain different.
export function distinct(names, letters) {
  const all = [...new Set(names)].sort();
  const common = (a, b = "") => {
    let n = 0;
    while (n < a.length && a[n] === b[n]) n++;
    return n;
  };
  return (name) => {
    if (name.length <= letters) return name;
    const at = all.indexOf(name), same = Math.max(common(name, all[at - 1]), common(name, all[at + 1]));
    const rest = name.slice(Math.min(same, name.length - letters + 1));
    if (rest === name) return name.slice(0, letters - 1) + "…";
    return "…" + (rest.length < letters ? rest : rest.slice(0, letters - 2) + "…");
  };
}
