import { expect, it } from '@jest/globals';
import { loadConfig } from '@robustmq/node-runtime';
import { unsafeDefaults } from './unsafe-defaults.js';

const STATE = `$SYS/broker/connection/\${clientid}/state`;
const warningsOf = (...set: string[]) => unsafeDefaults(loadConfig({ set }).config);

it.each([
  ['mqtt.auth.anonymous', 'loopback', 'nowhere'],
  ['mqtt.listeners.ws.auth.anonymous', 'loopback', 'nowhere'],
  ['mqtt.auth.session_takeover', 'any', 'same-user'],
  ['mqtt.acl.rules', `allow publish ${STATE}`, `allow publish user=shed ${STATE}`],
  ['http.open', 'health,clients', 'health,metrics'],
  ['grpc.tls.from_secret', 'false', 'true'],
  ['storage.redis.settings_check', 'skipped', 'required'],
])('warns of %s = %s', (key, unsafe, safe) => {
  const secret = 'grpc.secret=a secret of this test alone';
  expect(warningsOf(secret, `${key}=${unsafe}`)).toEqual([expect.stringContaining(key)]);
  expect(warningsOf(secret, `${key}=${safe}`)).toEqual([]);
});

it.each([[[]], [['join=a,b,c']]])('warns of no default: %j', (set) => {
  expect(warningsOf(...set)).toEqual([]);
});
