// The view with which the page opens.
// @ts-check
import { call } from "./api.js";
import { isFramed } from "./framed.js";

/** In the chart of a smaller file, there is nothing to see. */
const tinyBytes = 1 << 20;

/**
 * homeOf returns the name of the view, or "" while no member answers. Users other than root get no state of raft, and
 * can see only the history.
 * @type {(settings: { lab?: boolean }, members: { number: number, raft?: object }[], signal: AbortSignal)
 *   => Promise<string>}
 */
export async function homeOf({ lab }, members, signal) {
  const member = members.find((m) => m.raft);
  if (!member) return "";
  if (lab || isFramed) return lab ? "history" : "file"; // labs that name no view are about keys
  const status = await call(member.number, "maintenance/status", {}, { signal, timeout: 2000 }).catch(() => ({}));
  return Number(status.dbSize) < tinyBytes && !status.errors?.length ? "history" : "file";
}
