// The data of the view Replication: the recording of a cluster in virtual time, or the logs that the members report.
import { useMemo, useRef, useState } from "../ui.js";
import { useApp } from "../app.js";
import { call, recording as ask } from "../api.js";
import { usePoll } from "../poll.js";
import { Clients } from "./clients.js";
import { Recording } from "./recording.js";
import { replacedEntries, reportedState } from "./reportedstate.js";

const eventsPerAnswer = 5000;

const begin = () => ({ recording: new Recording(), clients: new Clients() });

// useRecording returns { recording, error, again }. recording is undefined while it is unknown whether there is one, and null if there is none.
export function useRecording() {
  const { settings } = useApp();
  const kept = useRef(begin());
  const [none, setNone] = useState(!settings.control);
  const { value, error, again } = usePoll(async (signal) => {
    if (none) return null;
    try {
      for (;;) {
        const asked = performance.now();
        const answer = await ask(kept.current.clients.last, { timeout: 10000, signal });
        if (!kept.current.clients.continues(answer)) kept.current = begin();
        const { recording, clients } = kept.current;
        recording.add(clients.extend(answer), asked);
        if ((answer.events?.length ?? 0) < eventsPerAnswer) return { recording };
      }
    } catch (error) {
      if (error.status !== 404) throw error;
      setNone(true);
      return null;
    }
  }, [none], none ? 3600000 : 500);
  return { recording: none ? null : value?.recording, error, again };
}

const shown = 100; // entries of each log
const keptLosses = 50;

// useReported returns the state of the picture, based on the logs that the members report. end is the last index to read, or 0 for the
// newest.
export function useReported(end) {
  const { cluster } = useApp();
  const logs = useRef(new Map());
  const members = cluster.members.filter((m) => m.here && m.raft);
  const first = end ? Math.max(1, end - shown + 1) : 0;
  const { value, error } = usePoll(async (signal) => {
    await Promise.all(members.map(async (m) => {
      const { known, log: earlier, losses = [] } = logs.current.get(m.id) ?? {};
      const now = [first, m.raft.term, m.raft.last_index, m.raft.committed, m.raft.applied].join();
      // Reading a log takes the member some time, so the page asks only for logs that have changed.
      const log = now === known ? earlier : await call(m.number, "inspect/log", { first_index: String(first), limit: String(shown) }, { signal, timeout: 10000 });
      const more = earlier && log !== earlier ? replacedEntries(earlier, log) : [];
      logs.current.set(m.id, { known: now, log, time: Date.now(), losses: [...losses, ...more].slice(-keptLosses) });
    }));
    return { logs: new Map(logs.current) };
  }, [members.map((m) => m.number), first]);
  const state = useMemo(() => reportedState(cluster, value?.logs ?? logs.current, Date.now()), [cluster, value]);
  return { state, error };
}
