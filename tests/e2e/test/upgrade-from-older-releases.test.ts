import { testRollingUpgrade, WITHOUT_API_V2, WITHOUT_MESSAGE_SHARDS } from './rolling-upgrade.js';

testRollingUpgrade(WITHOUT_MESSAGE_SHARDS);
testRollingUpgrade(WITHOUT_API_V2);
