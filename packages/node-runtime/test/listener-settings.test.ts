import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import {
  changedSettings,
  collidingListeners,
  enabledListeners,
  loadConfig,
  printConfig,
  readEnvironment,
} from '../src/index.js';

const load = (settings: readonly string[], variables: Record<string, string> = {}) =>
  loadConfig({ set: settings.map((one) => `mqtt.listeners.${one}`), environment: readEnvironment(variables) });

const LAN = ['lan.protocol=tcp', 'lan.bind=192.0.2.10:1884'];

it('named listeners follow the built-in ones, and can be set in the environment', () => {
  const variables = { ROBUSTMQ_MQTT__LISTENERS__LAN__AUTH__ANONYMOUS: 'everywhere' };
  const { config } = load([...LAN, 'ws.bind=off', 'spare.protocol=tls', 'spare.bind=off'], variables);
  expect(enabledListeners(config.mqtt.listeners)).toMatchObject([
    { name: 'tcp', protocol: 'tcp', auth: {} },
    { name: 'lan', protocol: 'tcp', bind: { host: '192.0.2.10', port: 1884 }, auth: { anonymous: 'everywhere' } },
  ]);
  expect(changedSettings(load(LAN).config, load(LAN, variables).config)).toEqual(['mqtt.listeners.lan.auth.anonymous']);
});

it('printed settings load to the same listeners', () => {
  const directory = mkdtempSync(join(tmpdir(), 'robustmq-listeners-'));
  const [file, loaded] = [join(directory, 'printed.toml'), load([...LAN, 'lan.auth.order=[]'])];
  writeFileSync(file, printConfig(loaded));
  const { config } = loadConfig({ file, environment: readEnvironment({}) });
  rmSync(directory, { recursive: true });
  expect(config.mqtt.listeners).toEqual(loaded.config.mqtt.listeners);
});

it.each([
  [['tpc.bind=[::]:1884'], /tpc.protocol is required .* did you mean mqtt.listeners.tcp\?/],
  [['lan.protocol=tcp'], /lan.bind is required/],
  [['Lan.protocol=tcp', 'Lan.bind=off'], /invalid listener name/],
  [[...LAN, 'lan.client_certificate=required'], /lan.client_certificate does not apply to protocol "tcp"/],
  [[...LAN, 'lan.path=/ws'], /lan.path does not apply/],
  [[...LAN, 'lan.protocol=wss'], /lan.cert is required/],
  [[...LAN, 'lan.auth.anonymus=nowhere'], /did you mean mqtt.listeners.lan.auth.anonymous\?/],
  [['tcp.cert=a.pem'], /unknown setting mqtt.listeners.tcp.cert/],
  [['port=1884'], /did you mean mqtt.listeners.tcp.bind/],
])('%j is refused', (settings, message) => expect(() => load(settings)).toThrow(message));

it.each([
  ['127.0.0.1', '[::1]', 0],
  ['0.0.0.0', '[::1]', 0],
  ['localhost', '[::1]', 1],
  ['0.0.0.0', '[::]', 1],
  ['[::]', '192.0.2.10', 1],
])('listeners on %s and %s with one port have %i conflicts', (one, other, count) => {
  const { config } = load([`tcp.bind=${one}:1884`, 'lan.protocol=tcp', `lan.bind=${other}:1884`]);
  expect(collidingListeners(config, 'linux')).toHaveLength(count);
});
