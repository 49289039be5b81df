import { expect, it } from '@jest/globals';
import { enabledListeners, formatAddress, loadConfig } from '@robustmq/node-runtime';
import { describeClients } from '../status/status-descriptions.js';
import { addressKeyOf, listenerAddresses, listenersOf } from './describe-listeners.js';

const settings = [
  ...['http.protocol=ws', 'http.bind=127.0.0.1:9001', 'http.path=/live'],
  ...['lan.protocol=tcp', 'lan.bind=192.0.2.10:1884', 'lan.auth.anonymous=everywhere'],
  'ws.bind=off',
];
const { config } = loadConfig({ set: settings.map((one) => `mqtt.listeners.${one}`) });
const addresses = new Map([
  ['http', '127.0.0.1:8080'],
  ...enabledListeners(config.mqtt.listeners).map((one) => [addressKeyOf(one), formatAddress(one.bind)] as const),
]);

it('shows every listener, and a name cannot replace another address of the node', () => {
  expect(
    listenersOf({ config, addresses }).map(({ scheme, address, path }) => `${scheme}://${address}${path}`),
  ).toEqual(['mqtt://[::]:1883', 'ws://127.0.0.1:9001/live', 'mqtt://192.0.2.10:1884']);
  expect(listenerAddresses(Object.fromEntries(addresses))).toEqual([
    { address: '[::]:1883', label: '' },
    { address: '192.0.2.10:1884', label: 'lan' },
    { address: '127.0.0.1:9001', label: 'http: WebSocket' },
  ]);
  expect(addresses.get('http')).toBe('127.0.0.1:8080');
});

it('names a listener that is more open than the server', () => {
  expect(describeClients(config)).toMatch(/remote clients need a user; listener lan: anonymous from ANY address$/);
});
