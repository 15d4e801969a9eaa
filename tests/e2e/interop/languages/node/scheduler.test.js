'use strict';
const assert = require('node:assert');
const { spawn } = require('node:child_process');
const { once } = require('node:events');
const readline = require('node:readline');
const { after, before, beforeEach, test } = require('node:test');
const { Etcd3 } = require('etcd3');
const { Scheduler, Setting } = require('./scheduler');

const command = (process.env.CLUSTER || 'upkeep local --virtual --json').split(' ');
let cluster, control, endpoints, client, virtual;

const status = async () => (await fetch(control + '/status')).json();
const post = async path => {
  const response = await fetch(control + path, { method: 'POST' });
  const { message, error } = await response.json();
  if (error) throw new Error(error);
  return message;
};

// failOver kills the leader of the cluster. In virtual time, the next leader is elected at once.
const failOver = async () => {
  await post('/kill/leader');
  await post('/advance?until=leader');
};

before(async () => {
  cluster = spawn(command[0], command.slice(1), { stdio: ['pipe', 'pipe', 'inherit'] });
  const [line] = await once(readline.createInterface({ input: cluster.stdout }), 'line');
  const addresses = JSON.parse(line);
  ({ control, endpoints } = addresses);
  client = new Etcd3({ hosts: endpoints });
  virtual = 'time' in (await status());
});
beforeEach(async () => {
  if (virtual) await post('/reset');
});
after(async () => {
  client.close();
  cluster.stdin.end();
  await once(cluster, 'exit');
});

test('another instance leads after a crash', async t => {
  if (!virtual) return t.skip('needs virtual time');
  const a = new Scheduler(client, 'a');
  const b = new Scheduler(client, 'b');
  assert(await a.lead());
  await post('/advance?by=1h'); // a is connected, so its lease is renewed
  assert(!(await b.lead()));
  a.crash();
  await post('/advance?until=key-gone&key=scheduler/leader');
  assert(await b.lead());
  b.crash();
});

for (const ending of ['release', 'close']) {
  test(`a lease expires after ${ending}`, async t => {
    if (!virtual) return t.skip('needs virtual time');
    // Without this option, the clients of one process share their connections, and close would not end them.
    const own = new Etcd3({ hosts: endpoints, grpcOptions: { 'grpc.use_local_subchannel_pool': 1 } });
    const a = new Scheduler(own, 'a');
    assert(await a.lead());
    if (ending === 'release') a.crash();
    else own.close();
    await post('/advance?by=70s');
    assert.strictEqual(await client.get('scheduler/leader').string(), null);
    a.crash();
    own.close();
  });
}

test('the leader keeps leading during a failover', async () => {
  const c = new Scheduler(client, 'c');
  const d = new Scheduler(client, 'd');
  assert(await c.lead());
  await failOver();
  assert(!(await d.lead()));
  assert(await c.lead());
  await post('/start/leader');
  c.crash();
});

test('a watch continues after a compaction', async () => {
  const put = async value => Number((await client.put('interval').value(value)).header.revision);
  const first = await put('10s');
  await put('20s');
  await put('30s');
  await post('/compact'); // returns when all members have compacted
  const setting = new Setting(client, 'interval');
  let change = once(setting, 'change');
  setting.follow(first);
  assert.deepStrictEqual(await change, ['30s']); // 20s is no longer in the history
  change = once(setting, 'change');
  await put('40s');
  assert.deepStrictEqual(await change, ['40s']);
  await setting.watcher.cancel();
});
