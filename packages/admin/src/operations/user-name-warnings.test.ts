import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { loadConfig } from '@robustmq/node-runtime';
import { configuredUserWarning, firstUserWarning, nameWarning } from './user-name-warnings.js';

it.each([
  ['\u201cpump-7\u201d', /a typographic quote/],
  ['pump\u20137', /a typographic dash/],
  ['"pump-7"', /trailing quote/],
  ['pump-*', /not a wildcard/],
  ['ann,bob', /a comma/],
  ['bob ', /trailing space/],
])('warns of the name %s', (name, why) => {
  expect(nameWarning(name)).toMatch(why);
});

it.each(['pump-7', 'living room', 'k\u00fcche', 'aa:bb:cc', 'CN=pump,O=plant'])('accepts the name %s', (name) => {
  expect(nameWarning(name)).toBeUndefined();
});

it('warns of a user that the configuration or the password file defines', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'name-warning-'));
  const hash = `$7$101$${Buffer.alloc(12).toString('base64')}$${Buffer.alloc(64).toString('base64')}`;
  const auth = { users: { ann: hash }, password_file: join(directory, 'passwords') };
  await writeFile(auth.password_file, `bob:${hash}\n`);
  const warnings = await Promise.all(['ann', 'bob', 'eve'].map((name) => configuredUserWarning(auth, name)));
  await rm(directory, { recursive: true });
  expect(warnings).toEqual([
    expect.stringContaining('mqtt.auth.users'),
    expect.stringContaining(auth.password_file),
    undefined,
  ]);
});

it.each<[string[], number, RegExp]>([
  [[], 0, /^none$/],
  [
    ['mqtt.auth.anonymous=loopback'],
    0,
    /first user.* mqtt.listeners.tcp.auth.order or mqtt.listeners.ws.auth.order to \[\]/,
  ],
  [['mqtt.auth.anonymous=nowhere', 'mqtt.listeners.ws.auth.anonymous=everywhere'], 0, /set mqtt.listeners.ws.auth/],
  [['mqtt.auth.anonymous=nowhere'], 0, /^none$/],
  [['mqtt.auth.anonymous=loopback', 'mqtt.listeners.tcp.auth.order=[]', 'mqtt.listeners.ws.bind=off'], 0, /^none$/],
  [['mqtt.auth.anonymous=loopback'], 1, /^none$/],
])('the first user has a warning if it ends the acceptance of any name: %j, %i users', async (set, count, warning) => {
  expect((await firstUserWarning(loadConfig({ set }).config.mqtt, { count: async () => count })) ?? 'none').toMatch(
    warning,
  );
});
