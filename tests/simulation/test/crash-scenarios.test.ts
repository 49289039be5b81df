import { CRASH_SCENARIOS, testScenarios } from './cluster-scenarios.js';

testScenarios(CRASH_SCENARIOS);
