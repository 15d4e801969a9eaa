'use strict';
const { test } = require('node:test');
const { withCluster } = require('@upkeep-kv/testing');

for (const file of 'abcdeca') {
  test(file, withCluster(etcd => etcd.status(), { flags: [`--from=${file}`] }));
}
