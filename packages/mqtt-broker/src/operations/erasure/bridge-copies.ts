// A bridge keeps its unacknowledged messages in memory while its target defers or rejects them. That is not a delivery,
// so a bridge that holds an erased message loses its connection. It then gets only the other messages again.

import type { SessionRegistry } from '../../engine/session-lifecycle/session-registry.js';
import { isErased } from '../../protocol/message.js';
import { ReasonCode } from '../../protocol/reason-codes.js';
import type { HeldMessage } from '../../sessions/delivery/delivery-interfaces.js';
import type { CachedPageReader } from '../../storage/log/cached-page-reader.js';

interface BridgeCopiesDeps {
  readonly registry: SessionRegistry;
  readonly reader: CachedPageReader;
}

/** Call it after the pages and the copies in memory have been erased. Errors: StorageError. */
export async function recallFromBridges({ registry, reader }: BridgeCopiesDeps): Promise<void> {
  for (const clientId of registry.bridgeIds()) {
    const session = registry.get(clientId);
    const link = session?.link;
    if (session === undefined || link === undefined) continue;
    if ((await holdsErased(session.delivery.contents().inflight, reader)) && session.link === link)
      link.port.disconnect(ReasonCode.administrativeAction, 'operator', 'an operator erased messages that it held');
  }
}

async function holdsErased(inflight: readonly HeldMessage[], reader: CachedPageReader): Promise<boolean> {
  for (const { message, at } of inflight) {
    const found = message ?? (at && (await reader.readAt(at, 'an erasure')));
    if (found === undefined || (found !== 'deleted' && isErased(found))) return true;
  }
  return false;
}
