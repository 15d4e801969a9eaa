// The keys that the user may read. A member refuses a whole range if the user may not read one key in it.
// @ts-check
import { userName } from "./api.js";
import { useApp } from "./app.js";
import { usePoll } from "./poll.js";
import { intersect, isSameRange } from "./ranges.js";

/** @typedef {import("./ranges.js").Range} Range */

const interval = 60000; // each of the requests adds an entry to the Raft log

/**
 * useReadable returns the parts of a range that the user may read. They are empty if the range can be requested as it
 * is, or if only the member's refusal can explain more: the user may read none of it, or the permissions are unknown.
 * @type {(wanted: Range) => { parts: Range[], isLoading: boolean }}
 */
export function useReadable(wanted) {
  const { call, member } = useApp();
  const isRestricted = Boolean(userName()) && member?.error?.code === 7; // only root gets the state of raft
  /** @type {{ value?: Range[], error: ?Error }} */
  const { value, error } = usePoll((/** @type {AbortSignal} */ signal) =>
    isRestricted ? permissions((path, body) => call(path, body, { signal })) : [], [isRestricted], interval);
  const parts = intersect(wanted, value ?? []);
  const isWhole = parts.length === 1 && isSameRange(parts[0], wanted);
  return { parts: isWhole ? [] : parts, isLoading: isRestricted && !value && !error };
}

/** @type {(call: (path: string, body: object) => Promise<any>) => Promise<Range[]>} */
async function permissions(call) {
  /** @type {{ roles?: string[] }} */
  const { roles = [] } = await call("auth/user/get", { name: userName() });
  const answers = await Promise.all(roles.map((role) => call("auth/role/get", { role })));
  return answers.flatMap(({ perm = [] }) => perm).filter(({ permType }) => permType !== "WRITE");
}
