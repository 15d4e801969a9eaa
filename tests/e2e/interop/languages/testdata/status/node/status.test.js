'use strict';
const { test } = require('node:test');
const { withCluster } = require('@upkeep-kv/testing');

test('status', withCluster(async etcd => {
  await etcd.alarm('nospace');
  await etcd.cut('follower');
  await etcd.clock(2);
  await etcd.hold();
  console.log(JSON.stringify(await etcd.status()));
}));
