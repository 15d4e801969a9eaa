// The tests whose names contain "fails" fail on purpose. They run in this order.
'use strict';
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { setTimeout } = require('node:timers/promises');
const { withCluster } = require('@upkeep-kv/testing');

/** @type {(etcd: import('@upkeep-kv/testing').Cluster, path: string, body: object) => Promise<any>} */
async function post(etcd, path, body) {
  const [endpoint] = await etcd.client('a');
  return (await fetch(`http://${endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })).json();
}

const key = btoa('k');

test('fails in a subtest that is not awaited', withCluster(async (etcd, t) => {
  await post(etcd, 'kv/put', { key, value: btoa('1') });
  await etcd.expect('k');
  await t.test('unrelated', () => {});
  t.test('put', async () => {
    await etcd.advance('1s');
    await post(etcd, 'kv/put', { key, value: btoa('2') });
  });
}));

test('fails by closing', withCluster(async etcd => {
  await etcd.fail('hang');
  await etcd.close();
}));

test('passes and closes', withCluster(async etcd => {
  await etcd.clock(0);
  await etcd.close();
}));

test('passes by polling', withCluster(async etcd => {
  assert.equal((await etcd.status()).speed, 1);
  await post(etcd, 'kv/put', { key, lease: (await post(etcd, 'lease/grant', { TTL: 3 })).ID });
  while ((await post(etcd, 'kv/range', { key })).kvs) await setTimeout(100);
}));
