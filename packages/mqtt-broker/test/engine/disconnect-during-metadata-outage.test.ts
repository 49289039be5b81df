// Clients that disconnect during a metadata outage and stay offline.

import { expect, it } from '@jest/globals';
import { durable, settle, useEngine, will } from '../support/engine-fixture.js';

const run = useEngine();

const sessionsKept = async () =>
  (await run.meta.range({ prefix: 'mqtt/default/sessions/' })).kvs.map(({ key }) => key.split('/').at(-1));

it('A client that sends DISCONNECT during a metadata outage leaves no will for the next start [MQTT-3.14.4-3]', async () => {
  const watcher = await run.connect(durable('watcher'));
  watcher.subscribe('wills');
  const client = await run.connect(durable('c', { will: will('gone') }));
  await settle();
  run.metaClient.answers = 'refused';
  await client.disconnect();
  run.metaClient.answers = 'given';
  run.clock.advance('5s');
  await settle();
  await run.killAndRestart();
  const back = await run.connect(durable('watcher'));
  await settle();
  expect([...watcher.payloads, ...back.payloads]).toEqual([]);
});

it('A session that ends with DISCONNECT during an outage leaves no will, and its record is removed afterwards', async () => {
  const watcher = await run.connect(durable('watcher'));
  watcher.subscribe('wills');
  const client = await run.connect({ clientId: 'c', will: will('gone') });
  run.metaClient.answers = 'refused';
  await client.disconnect();
  run.clock.advance('5s');
  await settle();
  run.metaClient.answers = 'given';
  run.clock.advance('5s');
  await settle();
  expect(await sessionsKept()).toEqual(['watcher']);
  await run.killAndRestart();
  const back = await run.connect(durable('watcher'));
  await settle();
  expect([...watcher.payloads, ...back.payloads]).toEqual([]);
});

it('A clean start is refused while the metadata is unavailable, and otherwise leaves no state [MQTT-3.1.2-4]', async () => {
  const places = () => run.disk.committedOffsets('mqtt/default/sessions/c');
  const client = await run.connect(durable('c'));
  client.subscribe('t');
  client.publish('t', 'read');
  await settle();
  await client.drop();
  run.metaClient.answers = 'refused';
  await expect(run.connect({ clientId: 'c' })).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  run.metaClient.answers = 'given';
  expect(await places()).not.toEqual([]);
  await run.connect({ clientId: 'c' });
  expect(await places()).toEqual([]);
  await run.killAndRestart();
  expect((await run.connect(durable('c'))).sessionPresent).toBe(false);
});

it('A refused CONNECT leaves no will for the next start, even if its record was written', async () => {
  const watcher = await run.connect(durable('watcher'));
  watcher.subscribe('wills');
  await settle();
  run.metaClient.answers = 'lost';
  await expect(run.connect({ clientId: 'c', will: will('gone') })).rejects.toMatchObject({ code: 'DEADLINE' });
  run.metaClient.answers = 'given';
  run.clock.advance('5s');
  await settle();
  expect(await sessionsKept()).toEqual(['watcher']);
  await run.killAndRestart();
  const back = await run.connect(durable('watcher'));
  await settle();
  expect(back.payloads).toEqual([]);
});

it("The record of a client's newer session stays when the old record is removed late", async () => {
  await run.connect({ clientId: 'c', will: will('gone') });
  run.metaClient.answers = 'refused';
  await run.connect({ clientId: 'c' }); // a clean start, of a session that needs no record
  run.metaClient.answers = 'given';
  (await run.connect(durable('c', { cleanStart: true }))).subscribe('t');
  run.clock.advance('1m');
  await settle();
  expect(await sessionsKept()).toEqual(['c']);
  await run.killAndRestart();
  expect((await run.connect(durable('c'))).sessionPresent).toBe(true);
});

it('A will that is due after a refused CONNECT, and cannot be recorded as published, is not published again', async () => {
  const watcher = await run.connect(durable('watcher'));
  watcher.subscribe('wills');
  const late = will('gone', { willDelayInterval: 10 });
  await (await run.connect(durable('c', { will: late }))).drop();
  run.metaClient.answers = 'refused';
  await expect(run.connect(durable('c'))).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  run.clock.advance('10s');
  await settle();
  expect(watcher.payloads).toEqual(['gone']);
  await run.killAndRestart();
  const back = await run.connect(durable('watcher'));
  await settle();
  expect(back.payloads).toEqual([]);
});

it('A closed engine stops retrying these writes', async () => {
  const client = await run.connect(durable('c'));
  const another = await run.connect({ clientId: 'another', will: will('gone') });
  run.metaClient.answers = 'refused';
  await client.drop();
  await another.disconnect();
  await run.engine.close();
  run.metaClient.answers = 'given';
  const { revision } = run.meta;
  run.clock.advance('1m');
  await settle();
  expect(run.meta.revision).toBe(revision);
});
