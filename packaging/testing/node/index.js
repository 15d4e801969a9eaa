'use strict';
const { Cluster, UpkeepError } = require('./cluster');
const { withCluster } = require('./runner');

module.exports = { Cluster, UpkeepError, withCluster };
