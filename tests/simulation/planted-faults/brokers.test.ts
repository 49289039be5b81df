import { describe } from '@jest/globals';
import { BRIDGE_PLANTED_FAULTS } from '../src/bridge-planted-faults.mjs';
import { BROKER_PLANTED_FAULTS } from '../src/broker-planted-faults.mjs';
import { LEDGER_PLANTED_FAULTS } from '../src/ledger-planted-faults.mjs';
import { ONE_BROKER_PLANTED_FAULTS } from '../src/one-broker-planted-faults.mjs';
import { ORDER_PLANTED_FAULTS } from '../src/order-planted-faults.mjs';
import { SIDE_BY_SIDE_PLANTED_FAULTS } from '../src/side-by-side-planted-faults.mjs';
import { SILENCE_PLANTED_FAULTS } from '../src/silence-planted-faults.mjs';
import { sharedSimulator } from '../test/run-simulation.js';
import { eachIsFound } from './each-is-found.js';

const withFaults = (simulation: string) => sharedSimulator(simulation, { planted: true });

describe('a fault planted in a single broker', () => {
  eachIsFound(ONE_BROKER_PLANTED_FAULTS, { simulate: withFaults('one-broker'), seeds: 200 });
});

describe('a fault planted in active-standby brokers', () => {
  eachIsFound(BROKER_PLANTED_FAULTS, { simulate: withFaults('brokers'), seeds: 200 });
});

describe('a fault planted in active-active brokers', () => {
  const simulate = withFaults('many-brokers');
  eachIsFound(SIDE_BY_SIDE_PLANTED_FAULTS, { simulate: (job) => simulate({ seconds: 15, ...job }), seeds: 100 });
});

describe('a fault planted in queues or their records', () => {
  eachIsFound(LEDGER_PLANTED_FAULTS, { simulate: withFaults('ledger'), seeds: 100 });
});

describe('a fault planted in the order of messages', () => {
  eachIsFound(ORDER_PLANTED_FAULTS, { simulate: withFaults('order'), seeds: 40 });
});

describe('a fault planted in bridges', () => {
  eachIsFound(BRIDGE_PLANTED_FAULTS, { simulate: withFaults('bridges'), seeds: 60 });
});

describe('a fault planted in the detection of silent topics', () => {
  eachIsFound(SILENCE_PLANTED_FAULTS, { simulate: withFaults('silence'), seeds: 3 });
});
