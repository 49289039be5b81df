import { PREVIOUS_RELEASE } from '../src/earlier-server.js';
import { testRollingUpgrade } from './rolling-upgrade.js';

testRollingUpgrade(PREVIOUS_RELEASE);
