// Lists the backlogs of one broker.

import type { ReplaySubscriptions } from '../../publishing/streams/replay-subscriptions.js';
import type { Session } from '../../sessions/state/session.js';
import type { ShareDispatcher } from '../../share-groups/dispatch/share-dispatcher.js';
import { ALL, type Backlog, type Owed } from './backlog.js';
import type { BacklogCounterDeps } from './backlog-counter.js';
import type { DeadLetterIndex } from './dead-letter-index.js';
import { GroupBacklog } from './group-backlog.js';
import { ReplayBacklog } from './replay-backlog.js';
import { SessionBacklog, type SessionBacklogDeps } from './session-backlog.js';

export interface BacklogDeps extends SessionBacklogDeps, BacklogCounterDeps {
  readonly sessions: { get(clientId: string): Session | undefined; values(): Iterable<Session> };
  readonly replays: Pick<ReplaySubscriptions, 'of' | 'allOf' | 'storedCursors'>;
  readonly shareDispatcher: Pick<ShareDispatcher, 'find' | 'backlogs' | 'isCoordinator'>;
  readonly deadLetterIndex: DeadLetterIndex;
}

export function backlogsOf(session: Session, deps: BacklogDeps): Backlog[] {
  return [new SessionBacklog(session, deps), ...deps.replays.allOf(session).map((one) => new ReplayBacklog(one, deps))];
}

/** Returns the unsent messages that the session loses with these subscriptions. */
export function owedOnlyBy(session: Session, topicFilters: readonly string[], deps: BacklogDeps): Owed[] {
  const replays = topicFilters.flatMap((topicFilter) => deps.replays.of(session, topicFilter) ?? []);
  return [
    new SessionBacklog(session, deps).owed({ kind: 'subscriptions', topicFilters }),
    ...replays.map((replay) => new ReplayBacklog(replay, deps).owed(ALL)),
  ];
}

/** Yields those that read the log. Groups precede sessions, because messages pass from a group to its members. */
export function* allBacklogs(deps: BacklogDeps): Generator<Backlog> {
  yield* deps.deadLetterIndex.backlogs();
  for (const group of deps.shareDispatcher.backlogs()) if (group.isDurable) yield new GroupBacklog(group, deps.shards);
  for (const session of deps.sessions.values()) yield* backlogsOf(session, deps);
}

/** `name` is a client id or `$share/GROUP/FILTER`. */
export function backlogsNamed(name: string, deps: BacklogDeps): Backlog[] {
  const [, group = '', filter = ''] = /^\$share\/([^/]+)\/(.+)$/s.exec(name) ?? [];
  const session = deps.sessions.get(name);
  const found = deps.shareDispatcher.find({ group, filter });
  return [...(session ? backlogsOf(session, deps) : []), ...(found ? [new GroupBacklog(found, deps.shards)] : [])];
}
