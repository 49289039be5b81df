// Disconnects connected clients when they are banned or their credentials are revoked.

import { TimeSlicedLoop } from '@robustmq/stdx/time-sliced-loop';
import { bannedBecause, reasonOfBan } from '../access/ban-record-codec.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { ClientReader } from './client-reader.js';
import type { Connection } from './connection.js';
import type { ConnectionDeps } from './connection-deps.js';

type OnEvicting = (clientId: string, cause: string) => void;

/** Scans all connections after each ban change and each revocation. */
export function excludeOnChange(
  connections: Iterable<Connection>,
  readers: Iterable<ClientReader>,
  deps: ConnectionDeps,
  onEvicting: OnEvicting,
): void {
  const pass = new TimeSlicedLoop<Connection>(deps.clock, {
    items: () => connections,
    visit: (connection) => endIfExcluded(connection, deps, onEvicting),
  });
  const onChange = (): void => {
    for (const reader of readers) reader.closeIfExcluded();
    pass.begin();
  };
  deps.bans?.onChange(onChange);
  deps.revocations?.onChange(onChange);
}

function endIfExcluded(connection: Connection, { refusals }: ConnectionDeps, onEvicting: OnEvicting): void {
  const { phase, clientId, username, peer } = connection;
  if (phase !== 'attached' && phase !== 'connecting') return;
  const ban = connection.banFor(username);
  const why = ban === undefined ? connection.revocation : bannedBecause(ban);
  if (why === undefined) return;
  if (phase === 'connecting') {
    if (ban === undefined) connection.onRefused(ReasonCode.notAuthorized, why);
    else connection.onRefused(reasonOfBan(ban), why, 'banned');
    return;
  }
  refusals.log({ clientId, username, address: peer.address }, `a client is disconnected: ${why}`);
  onEvicting(clientId, `the session ended with its connection (${why})`);
  connection.evict(ReasonCode.administrativeAction, 'operator', why); // DISCONNECT has no code for a ban (MQTT5 §3.14.2.1)
}
