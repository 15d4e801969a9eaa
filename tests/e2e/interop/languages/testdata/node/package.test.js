// The tests whose names contain "fails" fail on purpose. Jest and Vitest provide the function test as a global.
'use strict';
const assert = require('node:assert/strict');
const { Cluster, withCluster } = require('@upkeep-kv/testing');
const test = globalThis.test ?? require('node:test').test;

const put = ([endpoint], value) => fetch(`http://${endpoint}/v3/kv/put`, { method: 'POST', body: JSON.stringify({ key: btoa('a&b'), value: btoa(value) }) });

test('fails on its own', withCluster(async etcd => {
  await etcd.kill('leader');
  assert.equal(1, 2);
}));

test('fails by expectation', withCluster(async etcd => {
  await put(await etcd.client('a'), '1');
  await etcd.expect('a&b');
  await put(await etcd.client('a'), '2');
}));

test('passes', withCluster(async etcd => {
  const before = await etcd.status();
  assert.equal(before.members.map(m => m.state).join(), 'serving,serving,serving');
  await etcd.advance(120000);
  assert.ok(Date.parse((await etcd.status()).time) - Date.parse(before.time) >= 120000);
  await assert.rejects(etcd.slowDisk(7, '1s'), /UpkeepError: there is no member 7/);
  await assert.rejects(etcd.crash({}), /needs either a client or the key/);
  assert.match(await etcd.crash(await etcd.client()), /#1 has crashed/);
  assert.match(await etcd.disconnect(await etcd.client('d')), /refused until heal/);
  await etcd.defrag({ by: 1000 }); // needs the option like
}, { like: 'etcd' }));

test('passes without a cluster', async () => {
  await assert.rejects(Cluster.start(['--members=0']), /has ended with status 1/);
  const etcd = await Cluster.start(['--members=1']);
  await etcd.fail('hang');
  await assert.rejects(etcd.close(), /no request has suffered it/);
  await etcd.close();
});
