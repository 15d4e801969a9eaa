// @ts-check
'use strict';
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { Cluster } = require('@upkeep-kv/testing');

test('commands for tools', async t => {
  const etcd = await Cluster.start(['--like=etcd', '--members=1']);
  t.after(() => etcd.close());
  const [endpoint] = await etcd.client('a');
  /** @param {string} method */
  const call = async method =>
    (await fetch(`http://${endpoint}/v3/maintenance/${method}`, { method: 'POST', body: '{}' })).text();

  await etcd.restart(1, { flags: '--max-txn-ops=9 --quota-backend-bytes=7654321' });
  assert.match(await call('status'), /7654321/);
  await etcd.fail('blocked', { by: 100, only: 'defragment' });
  await call('defragment');
  assert.match(await etcd.timeline(), /fault: blocked/);
  await assert.rejects(etcd.restore(__filename), /not a complete snapshot/);
});
