'use strict';
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { withCluster } = require('@upkeep-kv/testing');
const { Worker } = require('./worker');

// withWorkers runs a test with two workers, of which the first one leads.
const withWorkers = body => withCluster(async (etcd, t) => {
  const a = await Worker.start(await etcd.client('a'));
  const b = await Worker.start(await etcd.client('b'));
  t.after(() => [a, b].forEach(worker => worker.close()));
  await body(etcd, a, b);
});

test('takes over after a crash', withWorkers(async (etcd, a, b) => {
  assert.deepEqual([await a.leads(), await b.leads()], [true, false]);
  await etcd.kill('leader');
  await etcd.crash(a);
  await etcd.advance('1m');
  assert(await b.leads());
}));

test('keeps leading when another member leads', withWorkers(async (etcd, a) => {
  await etcd.expect('election');
  await etcd.lead('follower');
  await etcd.advance('1m');
  assert(await a.leads());
}));

test('the job of a crashed worker is claimed again', withWorkers(async (etcd, a, b) => {
  await a.submit('report');
  assert.deepEqual([await a.claim(), await b.claim()], ['report', null]);
  await etcd.crash({ owner: 'claims/report' });
  await etcd.advance({ until: 'key-gone', key: 'claims/report' });
  assert.equal(await b.claim(), 'report');
}));

test('an isolated worker cannot finish', withWorkers(async (etcd, a, b) => {
  await a.submit('report');
  assert.equal(await a.claim(), 'report');
  await etcd.isolate('a');
  await etcd.advance({ until: 'key-gone', key: 'claims/report' }); // takes a TTL of real time
  assert.equal(await b.claim(), 'report');
  await etcd.heal();
  await a.finish('report');
  assert.deepEqual(await b.jobs(), ['report']);
}));

test('a lost answer does not lose the claim', withWorkers(async (etcd, a) => {
  await a.submit('report');
  await etcd.fail('lost-answer', { prefix: 'claims/' });
  assert.equal(await a.claim(), 'report');
  await etcd.advance('1m');
  await a.finish('report');
  assert.deepEqual(await a.jobs(), []);
}));

test('gives up the lead when it closes', withWorkers(async (etcd, a, b) => {
  a.close();
  await etcd.advance('12s');
  assert(await b.leads());
}));
