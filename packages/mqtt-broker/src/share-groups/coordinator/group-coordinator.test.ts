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
  const groupCoordinator = new GroupCoordinator({
    clock: { now: () => 0 },
    options: { inflightMax: 1 },
    shareDispatcher: { isCoordinator: false },
    index: { groupOf: () => ({}) },
    delegation: { onBrokersChanged: () => {} },
    transfers: { onBrokersChanged: () => {} },
    forwarded: { onBrokersChanged: () => {}, reportRunning: () => {} },
    cluster,
  } as never);
  groupCoordinator.onBrokersChanged();
  const name = { group: 'g', filter: 't' };
  const [last, next] = ['durable', 'durable'].map((lifetime) => ({
    clientId: 'dev',
    lifetime,
    subscriptions: new Map(),
  }));
  const subscriptionOf = (session: unknown) => ({ session, qos: 1, retainAsPublished: false }) as never;
  void groupCoordinator.register(name, subscriptionOf(last), 'new');
  void groupCoordinator.register(name, subscriptionOf(next), 'known');
  groupCoordinator.left(name, last as never);
  expect(told.slice(-2)).toEqual(['joined', 'joined']);
});
