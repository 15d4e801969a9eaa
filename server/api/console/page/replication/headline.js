// The state of the picture in one sentence.
import { list, plural } from "../format.js";
import { conflicts, lastIndex } from "./state.js";
import { quorum } from "./walk.js";

const searched = 200; // entries

export function headline(state) {
  const members = [...state.members.values()], voters = members.filter((m) => m.role !== "learner").length;
  if (!members.length) return "No member answers.";
  const reachable = members.filter((m) => m.running && !m.cut), needed = quorum(state);
  const up = reachable.filter((m) => m.role !== "learner").length;
  const leader = reachable.filter((m) => m.role === "leader").sort((a, b) => b.term - a.term)[0];
  const unknown = members.filter((m) => m.mayRun && !m.cut && m.role !== "learner").map((m) => m.name);
  if (unknown.length && !reachable.length) return "The state of the cluster is unknown.";
  if (unknown.length && up + unknown.length >= needed && (up < needed || !leader)) {
    return `The state of ${list(unknown)} is unknown, and so is whether the cluster can commit entries.`;
  }
  if (up < needed) return `Only ${up} of ${voters} voters can reach each other, and ${needed} are needed. No entry can be committed.`;
  const last = Math.max(...members.map(lastIndex));
  const [different] = conflicts(state, Math.max(1, last - searched), last);
  if (different) return `Two leaders have filled entry ${different} differently. Only one of the two entries can remain.`;
  const candidate = reachable.find((m) => m.role.endsWith("candidate"));
  if (!leader && candidate) return `${candidate.name} asks the others for their votes. It leads once it has ${needed} of ${voters}, including its own.`;
  if (!leader) return "There is no leader. The first member whose timer runs out asks the others for their votes.";
  if (voters === 1) return `${leader.name} is the only voter. It commits an entry once its own disk has it.`;
  const spare = up - needed;
  return `${leader.name} leads. It commits an entry once ${needed} of ${voters} voters have it. ` +
    (spare ? `The cluster tolerates ${plural(spare, "more failure")}.` : "One more failure would stop all writes.");
}
