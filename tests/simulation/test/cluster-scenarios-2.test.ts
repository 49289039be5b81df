import { otherScenarios, testScenarios } from './cluster-scenarios.js';

testScenarios(otherScenarios({ half: 1 }));
