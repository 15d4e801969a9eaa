// The actions of the view Replication, as entries for perform.
import { call, command } from "../api.js";
import { encodeText } from "../bytes.js";
import { hex } from "../format.js";
import { endpoint, putLine } from "../shell.js";

const bytes = (text) => new TextEncoder().encode(text);
const ask = (m, path, body, timeout = 10000) => call(m.number, path, body, { timeout });

// typed runs a command of `upkeep local`, which can also be typed into its terminal.
export const typed = (line) => ({ line: `upkeep> ${line}`, run: async () => (await command(line)).text });

// put writes a key through one member. While the cluster is stopped, the answer arrives only after the user has let it
// continue.
export const put = (app, m, key, value, timeout = 600000) => ({
  line: putLine({ ...app, member: m }, bytes(key), bytes(value), { flags: endpoint(m) }), same: true,
  async run() {
    const { header } = await ask(m, "kv/put", { key: encodeText(key), value: encodeText(value) }, timeout);
    return `revision ${header.revision}`;
  },
});

export const promote = (ctl, lead, m) => ({ line: `${ctl} member promote ${hex(m.id)}`, same: true, run: async () => {
  await ask(lead, "cluster/member/promote", { ID: m.id });
  return `${m.name} is now a voter`;
} });

export const remove = (ctl, lead, m) => ({ line: `${ctl} member remove ${hex(m.id)}`, same: true, run: async () => {
  await ask(lead, "cluster/member/remove", { ID: m.id });
  return `${m.name} was removed`;
} });
