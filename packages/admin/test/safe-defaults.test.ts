// Neither the first user nor a missing file surprises an operator.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { ConfiguredServer } from './configured-server.js';

const RULES = { 'mqtt.acl.rules': ['allow all plant/#'] };
const TOPICS = ['plant/#', 'payroll/#'];
const REFUSAL = /last served with access rules.* set mqtt\.acl\.rules = \[\]/;

it('the first user previews the anonymous clients that it affects', async () => {
  await using server = await ConfiguredServer.start();
  const [telegraf, pump] = [server.open(), server.open()];
  await telegraf.connect({ clientId: 'telegraf' });
  await pump.connect({ clientId: 'pump-7', cleanStart: false, properties: { sessionExpiryInterval: 600 } });
  pump.disconnect();
  await pump.closed;
  const named = /disconnected: "telegraf"\. .* to return: "pump-7"\. .* mqtt\.auth\.anonymous = "loopback"/;
  const list = join(server.directory, 'devices.txt');
  writeFileSync(list, 'pump\n');
  for (const command of ['users add ann --generate', `users provision ${list} --output ${list}.csv`])
    expect((await server.run(`${command} --dry-run`)).text).toMatch(named);
  expect(telegraf.isOpen).toBe(true);
  expect((await server.run('users add ann --generate')).text).toMatch(named);
  await telegraf.closed;
  expect((await server.run('users add bob --generate')).text).not.toMatch(/first user/);
  expect((await server.run('status --no-json')).text).toMatch(/authentication required/);
});

describe('Access rules', () => {
  it('do not vanish in a reload or a start, until the file says so', async () => {
    await using server = await ConfiguredServer.start(RULES);
    server.write({});
    for (const command of ['reload --yes', 'config check']) expect((await server.run(command)).text).toMatch(REFUSAL);
    expect(await server.readable(TOPICS)).toEqual(['plant/#']);
    await expect(server.restart()).rejects.toThrow(REFUSAL);
    await expect(server.restart()).rejects.toThrow(REFUSAL);
    server.write({ 'mqtt.acl.rules': [] });
    await server.restart();
    server.write({});
    await server.restart();
    expect(await server.readable(TOPICS)).toEqual(TOPICS);
  });

  it('of a forgotten file are not replaced by a rule set, unlike those of an edited one', async () => {
    await using server = await ConfiguredServer.start({ 'mqtt.acl.rules': ['deny all payroll/#'] });
    expect(await server.run(['acls', 'add', 'all', 'allow all #'])).toMatchObject({ outcome: 0 });
    await expect(server.restart({ hasFile: false })).rejects.toThrow(/Pass --config .*node.toml/);
    server.write({});
    await server.restart();
    await server.restart({ hasFile: false });
    expect(await server.readable(TOPICS)).toEqual(TOPICS);
  });

  it('that a reload has added are needed at the next start', async () => {
    await using server = await ConfiguredServer.start();
    server.write(RULES);
    await server.run('reload --yes');
    server.write({});
    await expect(server.restart()).rejects.toThrow(REFUSAL);
  });

  it('may move to a stored configuration, which a confirmed change may then empty', async () => {
    await using server = await ConfiguredServer.start(RULES);
    await server.apply(RULES);
    server.write({});
    await server.restart();
    expect(await server.readable(TOPICS)).toEqual(['plant/#']);
    await server.apply({});
    await server.restart();
    expect(await server.readable(TOPICS)).toEqual(TOPICS);
  });

  it.each([
    ['authorizeSubscribe = (client, subscription, done) => done(null, subscription)', REFUSAL],
    ['published = (packet, client, done) => done()', /^started$/],
  ])('of a plug-in count only if it authorizes: %s', async (handler, outcome) => {
    await using server = await ConfiguredServer.start();
    const file = join(server.directory, 'plugin.cjs');
    writeFileSync(file, `module.exports = (aedes) => { aedes.${handler}; };`);
    server.write({ 'mqtt.plugins': [file] });
    await server.restart();
    server.write({});
    expect(await server.restart().then(() => 'started', String)).toMatch(outcome);
  });

  it('of any plug-in are needed after the restore of a backup that has no record, as of 0.14.0', async () => {
    await using server = await ConfiguredServer.start();
    const [plugin, backups] = [join(server.directory, 'plugin.cjs'), join(server.directory, 'backups')];
    writeFileSync(plugin, 'module.exports = () => {};');
    server.write({ 'mqtt.plugins': [plugin] });
    await server.restart();
    await server.node.facts.meta?.transact({ when: [], then: [{ delete: { key: 'settings/had-rules/1' } }] });
    await server.run(`backups add --to ${backups}`);
    await using copy = await ConfiguredServer.restoredFrom(backups);
    await expect(copy.restart()).rejects.toThrow(REFUSAL);
    copy.write({ 'mqtt.plugins': [plugin] });
    await copy.restart(); // although this one does not authorize
  });

  it('are needed after the restore of a backup that had some', async () => {
    await using server = await ConfiguredServer.start(RULES);
    const backups = join(server.directory, 'backups');
    await server.run(`backups add --to ${backups}`);
    await using copy = await ConfiguredServer.restoredFrom(backups);
    await expect(copy.restart()).rejects.toThrow(REFUSAL);
    copy.write(RULES);
    await copy.restart();
    expect(await copy.readable(TOPICS)).toEqual(['plant/#']);
  });
});
