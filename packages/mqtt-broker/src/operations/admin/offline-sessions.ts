// Finds and deletes this broker's offline sessions in bulk. A connected client and the queue of a bridge never match.

import { ageOf, type Clock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import { clientKind } from '../../access/client-kinds.js';
import type { SessionLifecycle } from '../../engine/session-lifecycle/session-lifecycle.js';
import type { SessionRegistry } from '../../engine/session-lifecycle/session-registry.js';
import type { Session } from '../../sessions/state/session.js';
import type { DeletionRecorder } from '../backlog/deletion-recorder.js';
import { nameMatcher } from './name-pattern.js';

/** A session must meet all given conditions. */
interface SessionSelector {
  readonly offlineForSeconds?: number | undefined;
  /** The whole client id, in which `*` stands for any text. */
  readonly clientIdPattern?: string | undefined;
}

interface OfflineSessionsDeps {
  readonly clock: Clock;
  readonly registry: Pick<SessionRegistry, 'get' | 'values'>;
  readonly lifecycle: Pick<SessionLifecycle, 'expireNow'>;
  readonly deletions: Pick<DeletionRecorder, 'beforeSessionEnds'>;
}

/** Concurrent deletions share the syncs of the metadata. */
const BATCH_SESSIONS = 256;
/** No batch starts after this time, so that a call ends within the timeout of a query between nodes. */
const DELETE_MS_MAX = 500;

export class OfflineSessions {
  readonly #deps: OfflineSessionsDeps;

  constructor(deps: OfflineSessionsDeps) {
    this.#deps = deps;
  }

  async find(selector: SessionSelector): Promise<Session[]> {
    const { clock, registry } = this.#deps;
    const matches = this.#matcher(selector);
    const found: Session[] = [];
    await forEachTimeSliced(clock, registry.values(), (session) => {
      if (matches(session)) found.push(session);
    });
    return found;
  }

  /** Deletes matching sessions for a bounded time. Errors: MetaError. */
  async delete(selector: SessionSelector): Promise<{ deleted: number; remaining: number }> {
    const { clock, registry, lifecycle, deletions } = this.#deps;
    const found = await this.find(selector);
    const matches = this.#matcher(selector);
    const deadlineMs = clock.now() + DELETE_MS_MAX;
    let deleted = 0;
    const record = (session: Session): void => {
      deletions.beforeSessionEnds(session, 'an operator deleted the session');
      deleted++;
    };
    while (found.length > 0 && clock.now() < deadlineMs) {
      // A client may have reconnected, here or elsewhere, since it was found.
      const batch = found.splice(-BATCH_SESSIONS).filter((one) => registry.get(one.clientId) === one && matches(one));
      await Promise.all(batch.map((session) => lifecycle.expireNow(session, () => record(session))));
      await nextTurn(clock);
    }
    return { deleted, remaining: found.length };
  }

  #matcher({ offlineForSeconds, clientIdPattern = '*' }: SessionSelector): (session: Session) => boolean {
    const matchesId = nameMatcher(clientIdPattern);
    return ({ clientId, link, expirySeconds, offlineSinceMs }) =>
      link === undefined &&
      expirySeconds > 0 && // otherwise it is ending already
      this.#isOfflineFor(offlineSinceMs, offlineForSeconds) &&
      clientKind(clientId).canBeDeletedInBulk &&
      matchesId(clientId);
  }

  #isOfflineFor(sinceMs: number | undefined, seconds: number | undefined): boolean {
    return !seconds || (sinceMs !== undefined && ageOf(this.#deps.clock, sinceMs) >= seconds * 1000);
  }
}
