// The speed at which the picture moves through a recording. A message between two members takes a few milliseconds, too short to see. So
// time slows down while a message is under way, and then catches up with the cluster.

// How long a message takes on the screen, in ms. 0 shows real time.
export const speeds = [
  { name: "slow motion", flight: 2000 },
  { name: "very slow", flight: 5000 },
  { name: "real time", flight: 0 },
];

const lag = 2000, tooFar = 30000; // ms of virtual time
const catchUp = 4; // times real time

/** @type {(recording: {clock: string}) => boolean} reports whether the cluster's clock is too fast for slow motion */
export const outruns = ({ clock }) => Number(clock) > catchUp;

// advance returns the time to show after `passed` ms on the screen. If isLive is set, the recording still grows, and
// the picture must not fall too far behind its end.
export function advance(recording, time, passed, flight, isLive = true) {
  const behind = recording.time - time;
  if (isLive && behind > tooFar) return recording.time - lag;
  const state = recording.at(time), busy = [...state.messages.values()].filter((m) => recording.deservesTime(m, state));
  // The fastest message determines the speed. Otherwise, a delayed message would stop the picture for a long time.
  const fastest = Math.max(recording.delay, Math.min(...busy.map((m) => recording.arrival(m) - m.at)));
  if (busy.length && flight) return Math.min(recording.time, time + passed * fastest / flight);
  const hurries = behind > lag && (isLive || flight > 0);
  const to = Math.min(recording.time, time + passed * (hurries ? catchUp : 1));
  return (flight && recording.sentBetween(time, to)) || to;
}
