'use strict';
const { Cluster, UnsupportedError, UpkeepError } = require('./cluster');
const { withCluster } = require('./runner');

module.exports = { Cluster, UnsupportedError, UpkeepError, withCluster };
