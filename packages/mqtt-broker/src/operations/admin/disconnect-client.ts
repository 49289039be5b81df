import type { OrphanSessionAdoption } from '../../engine/session-lifecycle/migration/orphan-session-adoption.js';
import type { SessionLifecycle } from '../../engine/session-lifecycle/session-lifecycle.js';
import type { SessionRegistry } from '../../engine/session-lifecycle/session-registry.js';
import { MqttError } from '../../protocol/errors.js';
import { ReasonCode } from '../../protocol/reason-codes.js';
import type { DeletionRecorder } from '../backlog/deletion-recorder.js';

interface DisconnectDeps {
  readonly registry: SessionRegistry;
  readonly lifecycle: SessionLifecycle;
  readonly deletions: DeletionRecorder;
  readonly adoption: Pick<OrphanSessionAdoption, 'adoptNow'>;
}

/**
 * Disconnects a client on an operator's request, and optionally deletes its session. Returns the client's previous
 * state.
 */
export async function disconnectClient(
  clientId: string,
  what: 'connection' | 'session',
  { registry, lifecycle, deletions, adoption }: DisconnectDeps,
): Promise<'connected' | 'away' | 'unknown'> {
  const session = registry.get(clientId) ?? (await adoption.adoptNow(clientId));
  if (session === undefined) return 'unknown';
  if (what === 'session' && deletions.isClosing)
    throw new MqttError('ENGINE_CLOSED', 'the broker is shutting down: delete the session when a broker serves again');
  const { link } = session;
  const record = () => deletions.beforeSessionEnds(session, 'an operator deleted the session');
  if (what === 'connection')
    deletions.beforeDisconnect(clientId, 'an operator disconnected the client, which ended its session');
  if (link !== undefined) {
    const ends = { kind: 'disconnect', keepsWill: true, sessionExpirySeconds: 0 } as const;
    const ended = what === 'session' ? lifecycle.detach(link, ends, record) : undefined; // before disconnect() detaches it
    link.port.disconnect(ReasonCode.administrativeAction, 'operator', 'an operator ended the connection');
    await ended;
  } else if (what === 'session') await lifecycle.expireNow(session, record);
  await deletions.settled();
  return link === undefined ? 'away' : 'connected';
}
