import { expect, it } from '@jest/globals';
import { IncomingPackets } from '../../sessions/state/incoming-packets.js';
import type { Session } from '../../sessions/state/session.js';
import { Qos2SessionTracker } from './qos2-session-tracker.js';

let asked: string[] = [];

function sessionOf(clientId: string, lifetime: 'durable' | 'transient' = 'durable') {
  const qos2Snapshot = () => {
    asked.push(clientId);
    return [];
  };
  const durable = lifetime === 'durable' ? { qos2Snapshot } : undefined;
  const incoming = new IncomingPackets();
  return {
    clientId,
    lifetime,
    durable,
    epoch: 1,
    phase: 'offline',
    incoming,
    get hasIncoming() {
      return incoming.size > 0;
    },
  } as unknown as Session;
}

it('A snapshot visits only sessions with QoS 2 packets in flight', () => {
  const qos2Tracker = new Qos2SessionTracker();
  const [idle, storing, stored, ended] = ['idle', 'storing', 'stored', 'ended'].map((name) => sessionOf(name)) as [
    Session,
    Session,
    Session,
    Session,
  ];
  for (const session of [idle, storing, stored, ended, sessionOf('transient', 'transient')]) qos2Tracker.begin(session);
  storing.incoming.set(1, { kind: 'received', at: undefined });
  stored.incoming.set(1, { kind: 'received', at: { shard: 0, offset: 7 } });
  ended.phase = 'ended';
  const states = () => [...qos2Tracker.states()].map(({ clientId }) => clientId);
  expect(states()).toEqual(['stored']);
  expect(asked).toEqual(['idle', 'storing', 'stored']);
  asked = [];
  storing.incoming.set(1, { kind: 'received', at: { shard: 0, offset: 8 } }); // now it has a position
  expect(states()).toEqual(['storing', 'stored']);
  expect(asked).toEqual(['storing', 'stored']);
});
