// The layout of the picture. All lengths are in pixels.
import { isFramed } from "../framed.js";
import { client } from "./clients.js";

// geometry returns the layout for a width. Each member has a row, and each index has a column, except that consecutive entries for which
// isFolded returns true share a thin one. Between the names and the logs is the network, in which messages travel. If messages is set, it has half of
// the width, with the client on its left. end is the last index to show if possible, or 0 for the last one of all entries. hall is
// the layout for large letters: the rows are closer together, and the logs have room for a few entries only.
export function geometry({ width, scale, members, last, end, isFolded = () => false, messages = false, hall = false }) {
  const narrow = !hall && width < 600 * scale, wide = messages && !narrow;
  const names = (narrow ? 62 : hall ? 76 : 112) * scale, cell = (narrow ? 44 : hall ? 62 : 56) * scale;
  const network = hall ? width - names - 3.5 * cell : wide ? (width - names) / 2 : (narrow ? 96 : 210) * scale;
  const left = names + network;
  const columns = columnsOf({ room: Math.max(2 * cell, width - left), cell, thin: 14 * scale, newest: end || last, isFolded });
  let x = left;
  for (const c of columns) {
    c.x = x;
    x += c.width;
  }
  const column = (index) => columns.find((c) => index <= c.last) ?? columns.at(-1);
  const top = 34 * scale, row = (hall || isFramed ? 74 : wide ? 96 : 76) * scale;
  const label = (narrow ? 8 : wide ? 54 : 32) * scale;
  const clientBox = wide ? { x: names + 60 * scale, y: top + 0.42 * members.length * row, width: 104 * scale, height: 62 * scale } : null;
  const node = ((clientBox ? clientBox.x + clientBox.width / 2 : names) + left) / 2;
  return {
    scale, narrow, hall, width, names, left, cell, columns, top, row,
    first: columns[0].first, last: columns.at(-1).last,
    newest: last, // of all entries
    box: { width: cell - 5 * scale, height: 38 * scale },
    bottom: top + members.length * row,
    height: top + members.length * row + (hall ? 0 : 26) * scale,
    x: (index) => column(index).x,
    end: (index) => column(index).x + column(index).width,
    y: (number) => top + (members.indexOf(number) + 0.42) * row,
    node,
    reach: left - node - label, // room for the text of the messages
    client: clientBox,
    rows: members.length,
  };
}

// columnsOf returns the columns that fit into the room: { first, last, width, folded }. It prefers the entries before the newest one.
function columnsOf({ room, cell, thin, newest, isFolded }) {
  const columns = [];
  let left = room;
  const fits = (index, neighbour, add) => {
    const folded = isFolded(index), width = folded ? thin : cell;
    if (folded && neighbour?.folded) {
      neighbour.first = Math.min(neighbour.first, index);
      neighbour.last = Math.max(neighbour.last, index);
      return true;
    }
    if (width > left) return false;
    left -= width;
    add({ first: index, last: index, width, folded });
    return true;
  };
  for (let i = newest; i > 0 && fits(i, columns[0], (c) => columns.unshift(c)); i--);
  for (let i = newest + 1; fits(i, columns.at(-1), (c) => columns.push(c)); i++);
  return columns;
}

// apart moves boxes up or down until none overlaps another: { x, y, width, height }, where x and y are the center. The first ones stay.
export function apart(boxes, gap) {
  const placed = [];
  for (const box of boxes) {
    const near = placed.filter((p) => Math.abs(p.x - box.x) < (p.width + box.width) / 2 + gap), distance = box.height + gap;
    const free = [box.y, ...near.flatMap((p) => [p.y - distance, p.y + distance])].filter((y) => near.every((p) => Math.abs(p.y - y) >= distance - 0.01));
    placed.push({ ...box, y: free.reduce((best, y) => Math.abs(y - box.y) < Math.abs(best - box.y) ? y : best) });
  }
  return placed;
}

// A message appears at a distance from its sender, so that messages to several members do not cover each other.
const begin = 0.3, end = 0.8;

// link returns the curve on which messages travel from one member to another: downwards on the right, and upwards on the left. Messages from and to
// the client travel on a straight line. at returns the position of a message on that curve for a progress from 0 to 1.
export function link(g, from, to) {
  if (from === client || to === client) {
    const place = (number) => number === client ? { x: g.client.x + g.client.width / 2, y: g.client.y } : { x: g.node, y: g.y(number) };
    const a = place(from), b = place(to), between = (t) => ({ x: a.x + t * (b.x - a.x), y: a.y + t * (b.y - a.y) });
    return { path: `M${a.x} ${a.y}L${b.x} ${b.y}`, at: (progress) => between(0.2 + 0.55 * progress) };
  }
  const y1 = g.y(from), y2 = g.y(to), distance = Math.abs(y2 - y1) / g.row;
  const bend = Math.sign(y2 - y1) * g.reach * (0.45 + 0.55 * (distance - 1) / Math.max(1, g.rows - 2));
  const x1 = g.node, middle = g.node + 2 * bend, y = (y1 + y2) / 2; // a quadratic Bézier curve reaches half of the way to its control point
  return {
    path: `M${x1} ${y1}Q${middle} ${y} ${x1} ${y2}`,
    at(progress) {
      const t = begin + progress * (end - begin);
      return { x: x1 + 2 * t * (1 - t) * (middle - x1), y: y1 + t * (y2 - y1) };
    },
  };
}
