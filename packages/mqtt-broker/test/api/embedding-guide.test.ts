// Runs the examples of docs/embed.md and docs/testing.md. They are in printed/, where orders.test.ts runs on its own.

import { expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { TestBroker } from '@robustmq/mqtt-broker/testing';
import { hooks } from './printed/hooks.js';
import { ownTopics } from './printed/own-topics.js';
import { tokenLogin } from './printed/token-login.js';

it('serves clients from inside an application', async () => {
  const log = jest.spyOn(console, 'log').mockImplementation(() => {});
  const warned = jest.spyOn(console, 'error').mockImplementation(() => {});
  await import('./printed/program.js');
  const printed = log.mock.calls.map(([line]) => line);
  expect(warned.mock.calls.flat()).toEqual([expect.stringContaining('in memory only')]);
  log.mockRestore();
  warned.mockRestore();
  expect(printed).toEqual(['readings/1 21.5', 'readings/2 19.0', '0: readings/1', '1: readings/2']);
});

it('passes every message to the hooks', async () => {
  await using broker = await TestBroker.start({ meta: createMemoryMeta(), hooks });
  const refused = await broker.open().connect({ clientId: 'stranger' });
  expect(refused.reasonCode).toBe(0x87);

  const invited = { properties: { userProperties: [['invitation', 'yes']] } } as const;
  const properties = { userProperties: [['from', 'device-7']] } as const;
  const will = { topicName: 'a', payload: Buffer.from('forged'), qos: 0, retain: false, properties } as const;
  expect((await broker.open().connect({ ...invited, clientId: 'forger', will })).reasonCode).toBe(0x87);

  const watcher = await broker.connect(invited);
  expect((await watcher.subscribe(['#', 'a'])).reasonCodes).toEqual([0x87, 0]);
  const device = await broker.connect({ ...invited, clientId: 'device-7' });
  device.publish({ topicName: 'a', payload: '' });
  device.publish({ topicName: 'a', payload: '1' });
  const message = await watcher.receive('publish');
  expect(message.payload.toString()).toBe('1');
  expect(message.properties?.userProperties).toEqual([['from', 'device-7']]);
});

it('accepts a token as the password', async () => {
  await using broker = await TestBroker.start({
    hooks: tokenLogin(async (token) => (token === 'abc' ? 'ann' : undefined)),
  });
  await broker.connect({ clientId: 'c', username: 'root', password: 'abc' });
  expect(await broker.running.admin.client('c')).toMatchObject({ username: 'ann' });
  expect((await broker.open().connect({ username: 'ann', password: 'xyz' })).reasonCode).toBe(0x87);
});

it('confines each user to their own topics', async () => {
  await using broker = await TestBroker.start({ hooks: { ...tokenLogin(async (token) => token), ...ownTopics } });
  const ann = await broker.connect({ username: 'ann', password: 'ann' });
  expect((await ann.subscribe(['users/ann/#', 'users/bob/#', 'users/+/a'])).reasonCodes).toEqual([0, 0x87, 0x87]);
  const wildcard = await broker.connect({ username: '#', password: '#' });
  expect((await wildcard.subscribe(['users/#'])).reasonCodes).toEqual([0x87]);
  wildcard.publish({ topicName: 'users/ann/a', payload: 'foreign' });
  await broker.idle();
  ann.publish({ topicName: 'users/ann/a', payload: 'own' });
  expect((await ann.receive('publish')).payload.toString()).toBe('own');
});
