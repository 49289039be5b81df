import { expect, it } from '@jest/globals';
import { collidingListeners, loadConfig, readEnvironment } from '../src/index.js';

const load = (...settings: readonly string[]) =>
  loadConfig({ set: settings.map((one) => `kafka.${one}`), environment: readEnvironment({}) }).config;

it('the Kafka listeners are off by default', () => {
  expect(load().kafka).toMatchObject({ bind: 'off', tls: { bind: 'off' } });
});

it.each([
  ['topics.sensors.partitions=65', 'kafka.topics.sensors.partitions must be at most 64'],
  ['advertise=0.0.0.0:9092', 'an address that clients can connect to'],
  ['tls.bind=[::]:9093', 'kafka.tls.advertise is required'],
  ['tls.bind=[::]:9093', 'kafka.tls.cert is required'],
])('kafka.%s is refused: %s', (setting, message) => expect(() => load(setting)).toThrow(message));

it('a Kafka listener collides with another one on its port', () => {
  expect(collidingListeners(load('bind=[::]:1883'), 'linux')).toEqual([expect.stringContaining('and kafka.bind both')]);
});
