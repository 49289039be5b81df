// Releases this broker's sessions, so that other users can take them over with their queues. session-owner.ts decides
// who may. Only the persistent sessions of users match, whether their clients are connected or not.

import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import { clientKind } from '../../access/client-kinds.js';
import type { OrphanSessionAdoption } from '../../engine/session-lifecycle/migration/orphan-session-adoption.js';
import type { SessionLifecycle } from '../../engine/session-lifecycle/session-lifecycle.js';
import type { SessionRegistry } from '../../engine/session-lifecycle/session-registry.js';
import type { Session } from '../../sessions/state/session.js';
import { nameMatcher } from './name-pattern.js';

/** A session must meet all given conditions. In a pattern, `*` stands for any text. */
interface ReleaseSelector {
  readonly clientId?: string | undefined;
  readonly clientIdPattern?: string | undefined;
  /** The name of the owner. */
  readonly usernamePattern?: string | undefined;
}

interface SessionReleasesDeps {
  readonly clock: Clock;
  readonly registry: Pick<SessionRegistry, 'get' | 'values' | 'withLock'>;
  readonly lifecycle: Pick<SessionLifecycle, 'saveOffline'>;
  readonly adoption: Pick<OrphanSessionAdoption, 'adoptNow' | 'pending'>;
  /** Whether every broker keeps the release when a session moves to it. */
  readonly isSupported: () => boolean;
}

/** Concurrent writes share the syncs of the metadata. */
const BATCH_SESSIONS = 256;
/** No batch starts after this time, so that a call ends within the timeout of a query between nodes. */
const RELEASE_MS_MAX = 500;

export class SessionReleases {
  readonly #deps: SessionReleasesDeps;

  constructor(deps: SessionReleasesDeps) {
    this.#deps = deps;
  }

  get isSupported(): boolean {
    return this.#deps.isSupported();
  }

  /**
   * Returns the matching sessions that are not released yet, and counts the others. `unsearched` counts the sessions of
   * stopped brokers that this one has not loaded yet.
   */
  async find(selector: ReleaseSelector): Promise<{ sessions: Session[]; alreadyReleased: number; unsearched: number }> {
    const { clock, registry, adoption } = this.#deps;
    const { clientId } = selector;
    const named = clientId === undefined ? undefined : (registry.get(clientId) ?? (await adoption.adoptNow(clientId)));
    const unsearched = clientId === undefined ? adoption.pending : 0;
    const matches = matcherOf(selector);
    const sessions: Session[] = [];
    let alreadyReleased = 0;
    await forEachTimeSliced(clock, clientId === undefined ? registry.values() : [named], (session) => {
      if (session === undefined || !matches(session)) return;
      if (session.isTransferable) alreadyReleased++;
      else sessions.push(session);
    });
    return { sessions, alreadyReleased, unsearched };
  }

  /** Releases matching sessions for a bounded time. Errors: SESSION_FENCED, MetaError. */
  async release(selector: ReleaseSelector): Promise<{ released: number; alreadyReleased: number; remaining: number }> {
    const { clock } = this.#deps;
    const { sessions, alreadyReleased, unsearched } = await this.find(selector);
    const matches = matcherOf(selector);
    const deadlineMs = clock.now() + RELEASE_MS_MAX;
    const found = sessions.length;
    let released = 0;
    while (sessions.length > 0 && clock.now() < deadlineMs) {
      const outcomes = await Promise.all(sessions.splice(-BATCH_SESSIONS).map((one) => this.#releaseOne(one, matches)));
      released += outcomes.filter(Boolean).length;
      await nextTurn(clock);
    }
    return { released, alreadyReleased, remaining: found - released + unsearched };
  }

  /** Returns false if the session has moved or changed since it was found. */
  #releaseOne(session: Session, matches: (session: Session) => boolean): Promise<boolean> {
    const { registry, lifecycle } = this.#deps;
    return registry.withLock(session.clientId, async () => {
      const { phase } = session;
      if ((phase !== 'offline' && phase !== 'connected') || !matches(session)) return false;
      const before = session.isTransferable;
      session.isTransferable = true;
      await (phase === 'offline' ? lifecycle.saveOffline(session) : session.writer.save()).catch((error: unknown) => {
        session.isTransferable = before;
        throw error;
      });
      return true;
    });
  }
}

function matcherOf({ clientIdPattern = '*', usernamePattern = '*' }: ReleaseSelector): (session: Session) => boolean {
  const matchesId = nameMatcher(clientIdPattern);
  const matchesUser = nameMatcher(usernamePattern);
  return ({ clientId, username, lifetime, expirySeconds }) =>
    !!username &&
    lifetime === 'durable' &&
    expirySeconds > 0 &&
    clientKind(clientId).needsAuthorization && // the queue of a bridge has no access rules to compare
    matchesId(clientId) &&
    matchesUser(username);
}
