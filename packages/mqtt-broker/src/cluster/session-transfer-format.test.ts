import { expect, it } from '@jest/globals';
import { packSession, type TransferredSession, unpackSession } from './session-transfer-format.js';

const moved: TransferredSession = {
  record: {
    username: 'u',
    born: 3,
    beginnings: [5],
    epoch: 4,
    expirySeconds: 60,
    offlineSinceMs: undefined,
    will: undefined,
  },
  revision: 9,
  subscriptions: [],
  ends: [12],
  unread: [{ shard: 0, offset: 7, to: 8 }],
  sentBelow: [11],
  handshakes: [
    { kind: 'sent', packetId: 1, at: { shard: 0, offset: 7 } },
    { kind: 'inbound', packetId: 1, at: { shard: 0, offset: 8, publishedAtMs: 1_767_225_600_000 } },
  ],
  received: [1],
  contents: [[1, 4_294_967_295]],
};

it('a session is unchanged by the transfer to another broker', () => {
  expect(unpackSession('c', JSON.parse(JSON.stringify(packSession(moved))))).toEqual(moved);
});
