import { expect, it } from '@jest/globals';
import { FrameType } from '../../cluster/inter-broker-wire-format.js';
import { decodeGroupUpdate } from '../members/share-group-frames.js';
import { GroupCoordinator } from './group-coordinator.js';

it('A member stays in the group if it reconnects before its previous local session has left', async () => {
  const told: string[] = [];
  const send = (type: number, content: Buffer) => {
    if (type === FrameType.member) told.push(decodeGroupUpdate(content).is);
  };
  const cluster = { epoch: 2, firstListed: 1, listed: [], peerOf: () => ({ send }) };
  const groups = new GroupCoordinator({
    clock: { now: () => 0 },
    options: { inflightMax: 1 },
    shares: { isCoordinator: false },
    index: { groupOf: () => ({}) },
    delegation: { onBrokersChanged: () => {} },
    forwarded: { onBrokersChanged: () => {}, reportRunning: () => {} },
    cluster,
  } as never);
  groups.onBrokersChanged();
  const name = { group: 'g', filter: 't' };
  const [last, next] = ['durable', 'durable'].map((lifetime) => ({
    clientId: 'dev',
    lifetime,
    subscriptions: new Map(),
  }));
  const subscriptionOf = (session: unknown) => ({ session, qos: 1, retainAsPublished: false }) as never;
  void groups.register(name, subscriptionOf(last), 'new');
  void groups.register(name, subscriptionOf(next), 'known');
  groups.left(name, last as never);
  expect(told.slice(-2)).toEqual(['joined', 'joined']);
});
