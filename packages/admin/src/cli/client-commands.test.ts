import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { BanStore } from '@robustmq/mqtt-broker/access';
import { ManualClock, systemClock } from '@robustmq/stdx/clock';
import type { Reports } from '../http-api/node-reports.js';
import { formatKickResult, kick } from './client-commands.js';

it('disconnecting a client reports whether and where it was connected', () => {
  const press = { clientId: 'press-4', address: '10.0.0.4:5123', mqtt: '5.0', node: 2, username: undefined };
  const other = { ...press, clientId: 'press-40' };
  expect(formatKickResult('press-4', { total: 2, clients: [other, press], missing: [] })).toBe(
    'press-4 from 10.0.0.4:5123 on node 2 is disconnected',
  );
  expect(formatKickResult('press-4', { total: 1, clients: [other], missing: [] })).toBe('press-4 was not connected');
  const unknown = 'press-4 is disconnected, if it was connected';
  expect(formatKickResult('press-4', { total: 2, clients: [other], missing: [] })).toBe(unknown);
  expect(formatKickResult('press-4', undefined)).toBe(unknown);
});

it('a client is disconnected even if no node lists its clients, and the nodes are queried once the metadata responds', async () => {
  const meta = createMemoryMeta({ clock: systemClock });
  const range = meta.range.bind(meta);
  let hasAnswered = false;
  meta.range = async (...request) => {
    const response = await range(...request);
    hasAnswered = true;
    return response;
  };
  const find = async () => {
    expect(hasAnswered).toBe(true);
    throw new TypeError('fetch failed');
  };
  expect(await kick('press-4', { meta, clock: systemClock, find })).toBe(
    'press-4 is disconnected, if it was connected',
  );
  expect(await new BanStore(meta, systemClock).list()).toMatchObject([{ kind: 'client', value: 'press-4' }]);
});

it('a client that the ban does not reach is not reported as disconnected', async () => {
  const press = { clientId: 'press-4', address: '10.0.0.4:5123', mqtt: '5.0', username: undefined };
  const found = (...clients: (typeof press)[]) => ({ total: clients.length, clients, missing: [] });
  const clock = new ManualClock();
  const kicked = async (responses: ReturnType<typeof found>[], meta = createMemoryMeta({ clock })) => {
    const find = async () => (responses.length > 1 ? responses.shift() : responses[0]) ?? found();
    const [said] = await Promise.allSettled([kick('press-4', { meta, clock, find }), clock.advanceAndSettle(3_000)]);
    if (said.status === 'rejected') throw said.reason;
    return said.value;
  };
  const stillThere = {
    code: 'STILL_CONNECTED',
    message: expect.stringMatching(
      /^press-4 from 10.0.0.4:5123 is still connected after 3 s: .*`bans add client press-4`/,
    ),
  };
  await expect(kicked([found(press)])).rejects.toMatchObject(stillThere);
  const meta = createMemoryMeta({ clock });
  await new BanStore(meta, clock).add({ kind: 'client', value: 'press-4', untilMs: undefined, reason: 'spam' });
  await expect(kicked([found(press)], meta)).rejects.toMatchObject(stillThere);
  expect(await kicked([found()], meta)).toBe('press-4 is already banned');
  const gone = 'press-4 from 10.0.0.4:5123 is disconnected';
  expect(await kicked([found(press), found(press), found()])).toBe(gone);
  expect(await kicked([found(press), found({ ...press, address: '10.0.0.4:5124' })])).toBe(gone); // it reconnected
});

it('a client is not reported as disconnected if nodes do not respond', async () => {
  const press = { clientId: 'press-4', address: '10.0.0.4:5123', mqtt: '5.0', username: undefined, node: 2 };
  const missing = [{ node: 2, reason: 'no response within 2000 ms' }];
  const [there, silent] = [
    { total: 1, clients: [press], missing: [] },
    { total: 0, clients: [], missing },
  ];
  const clock = new ManualClock();
  const kicked = async (first: Reports['clients'], then: () => Reports['clients']) => {
    const responses = [first];
    const find = async () => responses.pop() ?? then();
    const meta = createMemoryMeta({ clock });
    const [said] = await Promise.allSettled([kick('press-4', { meta, clock, find }), clock.advanceAndSettle(3_000)]);
    if (said.status === 'rejected') throw said.reason;
    return said.value;
  };
  const unknown = (why: RegExp) => ({ code: 'STILL_CONNECTED', message: expect.stringMatching(why) });
  const ofNode2 = /^press-4 may still be connected: node 2 did not respond \(no response within 2000 ms\)\. /;
  await expect(kicked(there, () => silent)).rejects.toMatchObject(unknown(ofNode2));
  await expect(kicked(silent, () => silent)).rejects.toMatchObject(unknown(ofNode2));
  const fail = () => {
    throw new Error('connect ECONNREFUSED');
  };
  await expect(kicked(there, fail)).rejects.toMatchObject(unknown(/connected: connect ECONNREFUSED\. /));
  const ofOther = { ...silent, missing: [{ node: 3, reason: 'no answer' }] };
  expect(await kicked(there, () => ofOther)).toBe('press-4 from 10.0.0.4:5123 on node 2 is disconnected');
});

it('a ban that has expired by the local clock is not shortened while it still blocks the client', async () => {
  const nodes = new ManualClock();
  const meta = createMemoryMeta({ clock: nodes });
  const ban = { kind: 'client', value: 'press-4', untilMs: nodes.wallTime() + 60_000, reason: 'spam' } as const;
  await new BanStore(meta, nodes).add(ban);
  const clock = new ManualClock({ wallTimeMs: nodes.wallTime() + 600_000 });
  const find = async () => ({ total: 0, clients: [], missing: [] });
  expect(await kick('press-4', { meta, clock, find })).toBe('press-4 was not connected');
  expect(await new BanStore(meta, nodes).list()).toMatchObject([ban]);
});
