// Logs and records the undelivered messages that an operator's change deletes (losses/deletion-store.ts). A queue is
// snapshotted just before its deletion, and counted in the background, so that no deletion waits for storage.

import { nextTurn, waitAtMost } from '@robustmq/stdx/pause';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import type { ClientIdentity } from '../access/authorizer.js';
import { type CurrentPermissions, identityOf } from '../access/policy-permissions.js';
import type { ClusterFacade } from '../cluster/cluster-facade.js';
import type { StoredAt } from '../log/message-position.js';
import type { ResolvedStreamPolicy } from '../log/stream-config-parser.js';
import type { DiscardRecorder } from '../losses/discard-recorder.js';
import type { ActiveSubscription, Session } from '../session/session.js';
import type { GroupCoordinator } from '../shared-subscriptions/group-coordinator.js';
import type { ShareBacklog } from '../shared-subscriptions/share-backlog.js';
import { BacklogCounter, type BacklogSnapshot, isEmptyBacklog, type MessageCount } from './backlog-counter.js';
import {
  below,
  groupBacklog,
  narrowed,
  purgedBacklog,
  queuedWithout,
  replayBacklog,
  sessionBacklog,
  unreadBacklog,
} from './backlog-snapshots.js';
import { allBacklogs, type DeletionPreviewDeps, endsWithConnection } from './deletion-preview.js';
import { findExpiring } from './retention-change.js';

interface DeletionRecorderDeps extends Omit<DeletionPreviewDeps, 'delayedStore'> {
  readonly discards: DiscardRecorder;
  readonly cluster: Pick<ClusterFacade, 'epoch' | 'firstListed'>;
  readonly groups: Pick<GroupCoordinator, 'explainRemoval'>;
  readonly permissions: Pick<CurrentPermissions, 'snapshot'>;
  /** Returns the offset up to which each shard has been dispatched. */
  readonly ends: () => readonly number[];
}

type ReadRules = Pick<CurrentPermissions, 'mayRead'>;

const REVOKED = 'a permission was revoked';
const COUNT_MS_MAX = 5_000;
/** The longest delay of a response, a stream change or the shutdown. */
const WAIT_MS_MAX = 1_000;
const RULE_VERSIONS_MAX = 16;

export class DeletionRecorder {
  readonly #deps: DeletionRecorderDeps;
  readonly #uncounted: { readonly cause: string; readonly name: string; readonly backlog: BacklogSnapshot }[] = [];
  readonly #endedSessions = new WeakSet<Session>();
  readonly #closed = new AbortController();
  /** Earlier access rules, each with the log ends at which it was replaced. */
  #earlierRules: readonly { readonly rules: ReadRules; readonly ends: readonly number[] }[] = [];
  #rules: ReadRules | undefined;
  /** The previous login of a session, if it had other permissions, and the log ends at which it was replaced. */
  readonly #earlierLogins = new WeakMap<Session, { client: ClientIdentity; ends: readonly number[] }>();
  #counter: BacklogCounter | undefined;
  #running: Promise<void> | undefined;

  constructor(deps: DeletionRecorderDeps) {
    this.#deps = deps;
    this.#rules = deps.permissions.snapshot?.();
  }

  /** Must precede the deletion. */
  beforeSessionEnds(session: Session, cause: string): void {
    if (this.#endedSessions.has(session)) return;
    this.#endedSessions.add(session);
    this.#explainRemoval(session, session.subscriptions.values(), cause);
    this.#add(cause, session.clientId, sessionBacklog(session, this.#deps.log));
  }

  beforeDisconnect(clientId: string, cause: string): void {
    const session = this.#deps.sessions.get(clientId);
    if (session !== undefined && endsWithConnection(session)) this.beforeSessionEnds(session, cause);
  }

  beforeGroupEnds(backlog: ShareBacklog, cause: string): void {
    this.#add(cause, backlog.shareName, groupBacklog(backlog));
  }

  beforeQueuePurged(backlog: ShareBacklog, keptFilter: string | undefined): void {
    const cause = keptFilter === undefined ? 'the queue was deleted' : 'the filter of the queue was changed';
    this.#add(cause, backlog.shareName, purgedBacklog(backlog, keptFilter));
  }

  /** Covers the messages in the log. Those in memory or in flight reach onRevoked() when they are dropped. */
  beforeSubscriptionsRevoked(session: Session, ended: readonly ActiveSubscription[]): void {
    const { log } = this.#deps;
    const { clientId } = session;
    const client = identityOf(session);
    this.#explainRemoval(session, ended, REVOKED);
    const unread = unreadBacklog(session, log);
    const staysQueued = unread.length === 0 ? undefined : queuedWithout(ended, session, log);
    const lost = [
      ...narrowed(unread, (message, at) => !staysQueued?.(message, at)),
      ...replayBacklog(session, ended, log),
    ];
    const stored = narrowed(lost, ({ topicName }, at) => this.#wasReadable(client, topicName, at) ?? true);
    this.#add(REVOKED, clientId, { inMemory: 0, stored });
  }

  /** A partly readable subscription skips messages all the time. It loses only those that earlier rules allowed. */
  onUnreadable(client: ClientIdentity, topicName: string, at: StoredAt): void {
    if (this.#wasReadable(client, topicName, at))
      this.#deps.discards.record({ queue: client.clientId, cause: 'revoked' });
  }

  onLoginChanged(session: Session, previous: string | undefined): void {
    const client = identityOf({ clientId: session.clientId, username: session.username, loginPermissions: previous });
    this.#earlierLogins.set(session, { client, ends: [...this.#deps.ends()] });
  }

  onRulesChanged(): void {
    const { permissions, ends } = this.#deps;
    const rules = this.#rules;
    this.#rules = permissions.snapshot?.();
    if (rules === undefined) return;
    this.#earlierRules = [...this.#earlierRules, { rules, ends: [...ends()] }].slice(-RULE_VERSIONS_MAX);
  }

  /** Counts what these streams would delete. The returned function records it. Errors: StorageError. */
  async prepareRetention(streams: readonly ResolvedStreamPolicy[]): Promise<() => void> {
    const { log, cluster } = this.#deps;
    const expiring = (await findExpiring(streams, log)).filter(({ messages }) => messages > 0);
    if (expiring.length === 0) return () => {};
    const backlogs: [string, BacklogSnapshot][] = [];
    await forEachTimeSliced(log.clock, allBacklogs(this.#deps), ([name, whole]) => {
      const backlog = below(whole, expiring);
      if (!isEmptyBacklog(backlog)) backlogs.push([name, backlog]);
    });
    const counter = new BacklogCounter(log, WAIT_MS_MAX);
    const counts = new Map<string, MessageCount>();
    for (const [name, backlog] of backlogs) counts.set(name, await counter.count(backlog));
    return () => {
      if (cluster.firstListed === cluster.epoch)
        for (const one of expiring) this.#tally('the retention of the stream was lowered', one.stream, one);
      for (const [name, count] of counts)
        this.#tally('they were queued in a stream whose retention was lowered', name, count);
      this.#start();
    };
  }

  /** Resolves when all deletions so far are recorded, or after a second. */
  async settled(): Promise<void> {
    this.#start();
    if (this.#running) await waitAtMost(this.#deps.log.clock, WAIT_MS_MAX, this.#running);
  }

  async close(): Promise<void> {
    this.#counter?.stopReading();
    await this.settled();
    this.#closed.abort();
    this.#deps.discards.close();
  }

  /** Returns undefined if no permission has changed since the message was queued, as far as this process knows. */
  #wasReadable(client: ClientIdentity, topicName: string, { shard, offset }: StoredAt): boolean | undefined {
    const since = this.#earlierRules.filter(({ ends }) => offset < (ends[shard] ?? 0));
    const session = this.#deps.sessions.get(client.clientId);
    const login = session && this.#earlierLogins.get(session);
    if (login !== undefined && offset < (login.ends[shard] ?? 0)) {
      const versions = [this.#rules, ...since.map(({ rules }) => rules)];
      return versions.some((rules) => rules?.mayRead(login.client, topicName) === 'allow');
    }
    return since.length === 0 ? undefined : since.some(({ rules }) => rules.mayRead(client, topicName) === 'allow');
  }

  #explainRemoval({ clientId }: Session, subscriptions: Iterable<ActiveSubscription>, cause: string): void {
    for (const { target } of subscriptions)
      if (target.kind === 'shared')
        this.#deps.groups.explainRemoval({ group: target.group, filter: target.filter, clientId }, cause);
  }

  #add(cause: string, name: string, backlog: BacklogSnapshot): void {
    if (isEmptyBacklog(backlog)) return;
    this.#uncounted.push({ cause, name, backlog });
    this.#start();
  }

  #tally(cause: string, name: string, { messages, isExact }: MessageCount): void {
    this.#deps.discards.record({
      queue: name,
      cause: cause === REVOKED ? 'revoked' : 'operator',
      details: cause,
      messages,
      isExact,
    });
  }

  #start(): void {
    this.#running ??= this.#run();
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    const { log } = this.#deps;
    do {
      await nextTurn(log.clock); // one change often deletes several queues
      const counter = new BacklogCounter(log, this.#closed.signal.aborted ? 0 : COUNT_MS_MAX);
      this.#counter = counter;
      for (const { cause, name, backlog } of this.#uncounted.splice(0))
        this.#tally(cause, name, await counter.count(backlog));
      this.#counter = undefined;
      await this.#deps.discards.flush();
    } while (this.#uncounted.length > 0);
    this.#running = undefined;
  }
}
