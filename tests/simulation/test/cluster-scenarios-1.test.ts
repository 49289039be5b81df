import { testScenarios } from './cluster-scenarios.js';

testScenarios({ half: 0 });
