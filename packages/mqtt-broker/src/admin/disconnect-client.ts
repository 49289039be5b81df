import { ReasonCode } from '../protocol/reason-codes.js';
import type { SessionRegistry } from '../session-lifecycle/session-registry.js';

/** Ends the connection of a client, or its session as well, for an operator. Resolves to what the client had. */
export async function endClient(
  registry: SessionRegistry,
  clientId: string,
  what: 'connection' | 'session',
): Promise<'connected' | 'away' | 'unknown'> {
  const session = registry.get(clientId);
  if (session === undefined) return 'unknown';
  const { link } = session;
  if (link !== undefined) {
    const ends = { kind: 'disconnect', keepsWill: 'yes', sessionExpirySeconds: 0 } as const;
    const ended = what === 'session' ? registry.detach(link, ends) : undefined; // before the connection leaves it
    link.port.disconnect(ReasonCode.administrativeAction, 'an operator ended the connection');
    await ended;
    return 'connected';
  }
  if (what === 'session')
    await registry.inTurn(clientId, async () => {
      if (session.link !== undefined || session.state !== 'open') return; // its client is back, or it is over
      session.expirySeconds = 0;
      await registry.resumeTimers(session);
    });
  return 'away';
}
