// Finds the session of a connecting client, either on a peer or among the sessions of stopped brokers.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { LEASE_MS } from '../../cluster/broker-membership.js';
import type { ClusterView } from '../../cluster/cluster-view.js';
import { ANSWER_MS_MAX, type ConnectTicket, type SessionRequest } from '../../cluster/session-takeover.js';
import type { AttachOutcome, AttachRequest } from '../../engine-api/engine-contract.js';
import { CONNECTION_OPTIONS } from '../../limits/option-tables.js';
import type { DispatchedOffsets } from '../../log/dispatched-offsets.js';
import { MqttError } from '../../protocol/errors.js';
import { isFenced } from '../../session/record-writer.js';
import type { Session } from '../../session/session.js';
import { BEFORE } from '../../session/session-record.js';
import { NO_REVISION, type SessionStore } from '../../session/session-store.js';
import type { MetaTimeout } from '../meta-timeout.js';
import { isOver, needsRecord } from '../session-checks.js';
import type { SessionRegistry, SessionsElsewhere } from '../session-registry.js';
import type { Adoption } from './adoption.js';
import type { SessionMoves } from './session-moves.js';

export interface SessionFetcherDeps {
  readonly clock: Clock;
  readonly others: ClusterView;
  readonly registry: SessionRegistry;
  readonly moves: SessionMoves;
  readonly adoption: Adoption;
  readonly store: Pick<SessionStore, 'read'>;
  readonly handedOut: Pick<DispatchedOffsets, 'noteEnd'>;
  readonly silence: MetaTimeout;
}

/** The session record as read by an earlier attempt that could not acquire the session. */
interface SeenRecord {
  revision: number;
  /** The session's owner, which was in the broker list at that time. */
  holder?: number;
  readMs: number;
}

interface Fetched {
  readonly settle: (outcome: 'taken' | 'returned') => void;
}

/**
 * A stopped or stalled broker leaves the broker list after 10 s, and adopting its sessions takes a few more seconds.
 * Must be below the 15 s of `admissionTimeoutMs`.
 */
const PATIENCE_MS = 14_000;
const AGAIN_MS = 250;
/** A whole fleet may be waiting for one broker, so the metadata service is polled less often than the peers. */
const READ_AGAIN_MS = 2000;
assert(ANSWER_MS_MAX < PATIENCE_MS, 'a client waits longer than for one broker that does not answer');
assert(LEASE_MS < PATIENCE_MS, 'a client waits until the broker that had its session is off the list');
assert(PATIENCE_MS < CONNECTION_OPTIONS.admissionTimeoutMs.standard, 'a client hears why it has no session');

const NOTHING: Fetched = { settle: () => {} };

export class SessionFetcher implements SessionsElsewhere {
  readonly #deps: SessionFetcherDeps;

  constructor(deps: SessionFetcherDeps) {
    this.#deps = deps;
  }

  async attach(request: AttachRequest): Promise<AttachOutcome> {
    const { registry, silence } = this.#deps;
    const { clientId } = request.connect;
    // before any takeover
    if (needsRecord(request) && !registry.isKeptAsConnected(clientId)) await silence.untilWritable();
    const known = registry.get(clientId);
    // If the end of a session could not be stored, a peer may have resumed that session.
    if (known !== undefined && isOver(known)) await registry.discard(known);
    return await (registry.get(clientId) === undefined ? this.#fetchAndAttach(request) : this.#attachOwn(request));
  }

  /** Attaches the client to its local session. If a peer owns the session by now, fetches it from that peer. */
  async #attachOwn(request: AttachRequest): Promise<AttachOutcome> {
    const { registry } = this.#deps;
    try {
      return await registry.attachHere(request);
    } catch (error) {
      if (!isFenced(error)) throw error;
      const session = registry.get(request.connect.clientId);
      if (session !== undefined) registry.release(session);
      return await this.#fetchAndAttach(request);
    }
  }

  async #fetchAndAttach(request: AttachRequest): Promise<AttachOutcome> {
    const { clientId, cleanStart } = request.connect;
    const question = { clientId, cleanStart, username: request.port.username };
    const fetched = await this.#fetch(question, request.ticket);
    let outcome: 'taken' | 'returned' = 'returned';
    try {
      const attached = await this.#deps.registry.attachHere(request);
      outcome = 'taken';
      return attached;
    } finally {
      fetched.settle(outcome);
    }
  }

  findOut(session: Session): void {
    void this.#deps.moves.giveBack(session, { settle: () => {} });
  }

  /**
   * Closes the client's connection on any peer, and activates the session here if it is resumed. The caller must call
   * `settle` once it knows whether the client was attached. Errors: SESSION_ELSEWHERE, MetaError.
   */
  async #fetch(question: SessionRequest, ticket: ConnectTicket): Promise<Fetched> {
    const { clock, others, moves, adoption, handedOut } = this.#deps;
    const { clientId } = question;
    const endMs = clock.now() + PATIENCE_MS;
    const seen: SeenRecord = { revision: NO_REVISION, readMs: 0 };
    for (;;) {
      const wasNobodys = adoption.hasNothingOf(clientId); // else a peer may adopt it after responding
      const asked = await others.questions.ask(question, ticket);
      // New subscriptions start after the messages that the client may have received in an earlier session.
      for (const [shard, offset] of asked.ends.entries()) handedOut.noteEnd({ shard, offset });
      if (asked.session !== undefined) {
        const { session, told } = await moves.receive(clientId, asked.session).catch((error: unknown) => {
          asked.settle('returned');
          throw error;
        });
        const taken = () => asked.settle('taken');
        const settle = (outcome: 'taken' | 'returned', epoch?: number) => {
          if (outcome === 'returned') {
            asked.settle(outcome, epoch);
            return;
          }
          moves.taken(session);
          void told.then(taken, taken); // the old broker retains the filters until then
        };
        return {
          settle: (outcome) => {
            if (outcome === 'returned') void moves.giveBack(session, { settle });
            else settle(outcome);
          },
        };
      }
      const isNobodys = asked.isComplete && wasNobodys && adoption.hasNothingOf(clientId);
      if (isNobodys || (await adoption.adoptPrepared(clientId, seen.holder)) !== undefined) return NOTHING;
      if ((await this.#findLeft(clientId, asked.without, seen)) === 'found') return NOTHING;
      if (clock.now() >= endMs)
        throw new MqttError(
          'SESSION_ELSEWHERE',
          `the node that has the session of client "${clientId}" does not answer`,
        );
      await pause(clock, AGAIN_MS);
    }
  }

  /**
   * Returns `found` if the session is now local or does not exist. Errors: SESSION_ELSEWHERE, MetaError, StorageError.
   */
  async #findLeft(clientId: string, without: readonly number[], seen: SeenRecord): Promise<'found' | 'not yet'> {
    const { clock, others, adoption, store } = this.#deps;
    const isSilent = seen.holder !== undefined && others.isListed(seen.holder) && !without.includes(seen.holder);
    // A new owner would respond to the request. The record is still polled, because that owner may have stopped.
    if (isSilent && clock.now() - seen.readMs < READ_AGAIN_MS) return 'not yet';
    seen.readMs = clock.now();
    const kept = await store.read(clientId);
    const holder = kept?.record.holder;
    if (kept === undefined) return 'found';
    if (holder !== undefined && others.isListed(holder.broker)) {
      const isNew = seen.revision !== kept.revision;
      seen.revision = kept.revision;
      seen.holder = holder.broker;
      if (holder.broker === others.epoch) return 'found'; // stale record
      // The peer may have acquired the session since it responded.
      if (without.includes(holder.broker)) return isNew ? 'not yet' : 'found';
      return 'not yet'; // unreachable: it will respond or leave the broker list
    }
    const life = adoption.lifeOf(holder);
    if (life !== BEFORE && !others.ended.some(({ epoch }) => epoch === life)) return 'not yet'; // it may still write
    return (await adoption.adopt(clientId, life)) === undefined ? 'not yet' : 'found';
  }
}
