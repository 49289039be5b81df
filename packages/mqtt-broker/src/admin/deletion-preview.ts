// Counts the undelivered messages on this broker that a change would delete. deletion-recorder.ts records the same
// messages when they are deleted.
//
// A share group is deleted with its last member, and its members may be on several brokers. So a preview only reports
// the members that would leave, and the caller compares their sum with shareGroups() of the group coordinator.

import { nextTurn } from '@robustmq/stdx/pause';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import { plainNamesOf } from '../access/acl.js';
import { filtersFor } from '../access/acl-rule.js';
import type { ClientIdentity } from '../access/authorizer.js';
import type { Ban } from '../access/ban-record-codec.js';
import { isBridge } from '../access/bridge-client-id.js';
import { identityOf, type PolicyPermissions } from '../access/policy-permissions.js';
import { withDeadLetterStream } from '../dead-letters/group-dead-letter.js';
import type { DelayedStore } from '../delayed/delayed-store.js';
import { shareName } from '../delivery/subscriber-queue.js';
import type { StoredAt } from '../log/message-position.js';
import type { StoredMessage } from '../log/stored-message.js';
import { resolveStreamPolicies, type StreamPolicy } from '../log/stream-config-parser.js';
import { overlaps, topicMatches } from '../protocol/topic-filter.js';
import type { QueueDeclaration } from '../routing/share-group-policy.js';
import type { ActiveSubscription, Session } from '../session/session.js';
import type { SessionRegistry } from '../session-lifecycle/session-registry.js';
import type { ShareDispatcher } from '../shared-subscriptions/share-dispatcher.js';
import { TrustedAddressSet } from '../transport/trusted-address-set.js';
import type { PermissionComparison } from './acl-change-preview.js';
import {
  type BacklogCount,
  BacklogCounter,
  type BacklogSnapshot,
  isEmptyBacklog,
  type MessageCount,
} from './backlog-counter.js';
import {
  type BacklogSnapshotDeps,
  below,
  groupBacklog,
  inflightBacklog,
  narrowed,
  purgedBacklog,
  queuedWithout,
  replayBacklog,
  sessionBacklog,
  unreadBacklog,
} from './backlog-snapshots.js';
import { locateReplays } from './queue-queries.js';
import { type ExpiringMessages, findExpiring } from './retention-change.js';
import type { StreamQueriesDeps } from './stream-queries.js';

export interface DeletionPreviewDeps {
  /** They may need the default dead-letter stream, whatever the configuration says. */
  readonly queues?: { readonly all: readonly QueueDeclaration[] };
  readonly log: BacklogSnapshotDeps & StreamQueriesDeps;
  readonly sessions: Pick<SessionRegistry, 'get' | 'values'>;
  readonly shares: Pick<ShareDispatcher, 'find' | 'backlogs' | 'isCoordinator'>;
  readonly delayedStore: Pick<DelayedStore, 'entries' | 'read'>;
}

/** `messages` are those in the queues of sessions. */
export interface PreviewedDeletion extends MessageCount {
  readonly subscriptions: number;
  /** The number of members that would leave each group, by `$share/GROUP/FILTER`. */
  readonly leavingMembers: Record<string, number>;
  /** Every broker has all delayed messages. `unchecked` could not be read in time. */
  readonly delayed?: { readonly messages: number; readonly unchecked: number };
}

export interface ShareGroupBacklog extends Omit<BacklogCount, 'expired'> {
  /** `$share/GROUP/FILTER` */
  readonly name: string;
  /** On all brokers, connected or not. */
  readonly members: number;
}

type RuleChange = Omit<PermissionComparison, 'limit'>;

interface Effect {
  readonly ended: readonly ActiveSubscription[];
  readonly backlog: BacklogSnapshot;
}

/** Within the timeout of a query between nodes. */
const COUNT_MS_MAX = 1_000;
const DELAYED_READS_MAX = 64;

export const endsWithConnection = ({ link, lifetime, expirySeconds }: Session): boolean =>
  link !== undefined && (lifetime === 'transient' || expirySeconds === 0);

export class DeletionPreview {
  readonly #deps: DeletionPreviewDeps;

  constructor(deps: DeletionPreviewDeps) {
    this.#deps = deps;
  }

  /** Counts the backlog of the named groups, or of all. Returns undefined unless this broker is the coordinator. */
  async shareGroups(names?: readonly string[], budgetMs = COUNT_MS_MAX): Promise<ShareGroupBacklog[] | undefined> {
    const { log, shares } = this.#deps;
    if (!shares.isCoordinator) return undefined;
    const [counter, wanted] = [new BacklogCounter(log, budgetMs), names && new Set(names)];
    const groups: ShareGroupBacklog[] = [];
    for (const backlog of [...shares.backlogs()]) {
      const { shareName: name, group } = backlog;
      if (wanted?.has(name) === false) continue;
      const { messages, isExact, byShard } = await counter.count(groupBacklog(backlog));
      groups.push({ name, members: group.members.length, messages, isExact, byShard });
    }
    return groups;
  }

  /**
   * @internal Counts what a queue loses when it is deleted, or when it changes to `keptFilter`. Returns undefined
   * unless this broker is the coordinator.
   */
  async ofQueue(queue: QueueDeclaration, keptFilter?: string): Promise<MessageCount | undefined> {
    const { log, shares } = this.#deps;
    const backlog = shares.isCoordinator ? shares.find(queue) : undefined;
    if (!backlog?.isDurable) return undefined;
    const { messages, isExact } = await new BacklogCounter(log, COUNT_MS_MAX).count(purgedBacklog(backlog, keptFilter));
    return { messages, isExact };
  }

  ofSession(clientId: string): Promise<PreviewedDeletion> {
    const session = this.#deps.sessions.get(clientId);
    return this.ofSessions(session ? [session] : []);
  }

  async ofSessions(sessions: readonly Session[]): Promise<PreviewedDeletion> {
    for (const session of sessions) await locateReplays(session, this.#deps.log);
    return this.#sum(sessions, (one) => this.#ended(one));
  }

  /** The effect of closing the connections of a client, a user or an address. */
  ofDisconnect({ kind, value }: Pick<Ban, 'kind' | 'value'>): Promise<PreviewedDeletion> {
    const addresses = kind === 'address' ? new TrustedAddressSet([value]) : undefined;
    const matches = ({ clientId, username, link }: Session): boolean =>
      addresses?.has(link?.port.peer.address ?? '') ?? value === (kind === 'client' ? clientId : username);
    return this.#sum(this.#deps.sessions.values(), (session) =>
      endsWithConnection(session) && !isBridge(session.clientId) && matches(session) ? this.#ended(session) : undefined,
    );
  }

  /** An offline client loses its messages when it reconnects, and a delayed message is dropped when it is due. */
  async ofRules(change: RuleChange): Promise<PreviewedDeletion> {
    const [queued, delayed] = await Promise.all([
      this.#sum(this.#deps.sessions.values(), (session) => this.#revoked(session, change)),
      this.#countDelayed(change),
    ]);
    return { ...queued, delayed };
  }

  /** Errors: INVALID_OPTION, StorageError. */
  ofStreams(streams: readonly (StreamPolicy | string)[]): Promise<ExpiringMessages[]> {
    const { log, queues } = this.#deps;
    return findExpiring(withDeadLetterStream(resolveStreamPolicies(streams), queues?.all ?? []), log);
  }

  /** The effect of deleting each given shard up to an offset. `messages` includes those of share groups. */
  ofTrim(ends: readonly StoredAt[]): Promise<PreviewedDeletion> {
    return this.#sum(allBacklogs(this.#deps), ([, backlog]) => ({ ended: [], backlog: below(backlog, ends) }));
  }

  #ended(session: Session): Effect {
    return { ended: [...session.subscriptions.values()], backlog: sessionBacklog(session, this.#deps.log) };
  }

  #revoked(session: Session, change: RuleChange): Effect | undefined {
    const { log } = this.#deps;
    const { before, after } = change;
    const { link } = session;
    const client = identityOf(session);
    const all = [...session.subscriptions.values()];
    const isDenied = ({ target, record }: ActiveSubscription, permissions: PolicyPermissions): boolean =>
      permissions.maySubscribe(client, target.filter, record) === 'deny';
    const ended = all.filter((one) => isDenied(one, after) && !isDenied(one, before));
    if (ended.length === 0 && !all.some(({ target }) => mayNarrow(target.filter, client, change))) return undefined;
    const isLost = (topicName: string, isSubscribed = true): boolean =>
      before.mayRead(client, topicName) === 'allow' && (!isSubscribed || after.mayRead(client, topicName) === 'deny');
    const { inflight, inMemory } = session.delivery.contents();
    const topics = Array.from({ length: inMemory.length }, (_, index) => inMemory.at(index)?.message?.topicName ?? '');
    const matchesIn = (some: readonly ActiveSubscription[], topic: string): number =>
      some.filter(({ target }) => topicMatches(target.filter, topic)).length;
    const isKept = (topic: string): boolean => matchesIn(ended, topic) < Math.max(1, matchesIn(all, topic));
    const staysQueued = queuedWithout(ended, session, log);
    const stored = [
      ...narrowed(inflightBacklog(link === undefined ? inflight : []), ({ topicName }) => isLost(topicName)),
      ...narrowed(unreadBacklog(session, log), (message, at) => isLost(message.topicName, staysQueued(message, at))),
      ...narrowed(replayBacklog(session, ended, log), ({ topicName }) => isLost(topicName, false)),
    ];
    return { ended, backlog: { inMemory: topics.filter((topic) => isLost(topic, isKept(topic))).length, stored } };
  }

  async #countDelayed({ before, after }: RuleChange): Promise<{ messages: number; unchecked: number }> {
    const { delayedStore, log } = this.#deps;
    const deadlineMs = log.clock.now() + COUNT_MS_MAX;
    const isRevoked = (stored: StoredMessage) => {
      const { publisherId, publisherName, loginPermissions, topicName, payload, qos, retain, properties } = stored;
      const who = { clientId: publisherId, username: publisherName, loginPermissions, due: 'delayed message' } as const;
      const message = { topicName, payload, qos, retain, properties };
      return (
        publisherId !== '' && after.mayPublish(who, message) === 'deny' && before.mayPublish(who, message) === 'allow'
      );
    };
    const unchecked = [...delayedStore.entries()];
    let messages = 0;
    while (unchecked.length > 0 && log.clock.now() < deadlineMs) {
      const batch = await Promise.all(unchecked.splice(-DELAYED_READS_MAX).map((entry) => delayedStore.read(entry)));
      messages += batch.filter((one) => typeof one === 'object' && isRevoked(one)).length;
      await nextTurn(log.clock);
    }
    return { messages, unchecked: unchecked.length };
  }

  async #sum<Item>(items: Iterable<Item>, effectOn: (item: Item) => Effect | undefined): Promise<PreviewedDeletion> {
    const { log } = this.#deps;
    const counter = new BacklogCounter(log, COUNT_MS_MAX);
    const total = { messages: 0, isExact: true, subscriptions: 0 };
    const leavingMembers: Record<string, number> = {};
    const backlogs: BacklogSnapshot[] = [];
    await forEachTimeSliced(log.clock, items, (item) => {
      const effect = effectOn(item);
      if (effect === undefined) return;
      total.subscriptions += effect.ended.length;
      for (const { target } of effect.ended)
        if (target.kind === 'shared') leavingMembers[shareName(target)] = 1 + (leavingMembers[shareName(target)] ?? 0);
      if (!isEmptyBacklog(effect.backlog)) backlogs.push(effect.backlog);
    });
    for (const backlog of backlogs) {
      const { messages, isExact } = await counter.count(backlog);
      total.messages += messages;
      total.isExact &&= isExact;
    }
    return { ...total, leavingMembers };
  }
}

/** Yields every queue of this broker with its name. */
function* allBacklogs({
  sessions,
  shares,
  log,
}: Omit<DeletionPreviewDeps, 'delayedStore'>): Generator<[string, BacklogSnapshot]> {
  for (const session of sessions.values()) yield [session.clientId, sessionBacklog(session, log)];
  for (const backlog of shares.backlogs()) yield [backlog.shareName, groupBacklog(backlog)];
}

/** Whether the change may deny a topic of the filter. If not, the queue need not be read. */
function mayNarrow(topicFilter: string, client: ClientIdentity, { before, after, changed }: RuleChange): boolean {
  if (after.mayRead(client, topicFilter) === 'allow') return false;
  if (before.mayRead(client, topicFilter) === 'allow') return true;
  const mayApply = (own: string): boolean => overlaps(own, topicFilter) || topicFilter.startsWith('$');
  return changed.some((rule) => rule.action !== 'publish' && filtersFor(rule, plainNamesOf(client)).some(mayApply));
}
