// Opens and closes the spans in which a bridge's plain subscriptions leave messages to its replays
// (sessions/state/replay-spans.ts). Pure.

import type { BridgeStreamPart } from '../../protocol/bridge-source-interface.js';
import { overlaps } from '../../protocol/topic-filter.js';
import type { ReplaySpan } from '../../sessions/state/replay-spans.js';

/** Beyond this number, the oldest closed spans are forgotten, which can only repeat messages. */
const CLOSED_MAX = 1024;

export interface SpanInputs {
  /** The replays that continue. */
  readonly wanted: readonly BridgeStreamPart[];
  /** The session's replays that get new messages, each with its lowest unacknowledged offset. */
  readonly replays: readonly (BridgeStreamPart & { readonly cursor: number })[];
  readonly plainFilters: readonly string[];
  /** The session's stored cursors, by shard. */
  readonly committed: readonly number[];
  readonly endOf: (shard: number) => number;
}

type ClosedSpan = ReplaySpan & { readonly until: number };

const keyOf = ({ filter, shard }: BridgeStreamPart): string => `${shard} ${filter}`;

/** `closed` lists the spans that this step closes. Their replays must deliver everything below `until`. */
export function nextSpans(
  before: readonly ReplaySpan[],
  { wanted, replays, plainFilters, committed, endOf }: SpanInputs,
): { readonly spans: ReplaySpan[]; readonly closed: ClosedSpan[] } {
  const wantedKeys = new Set(wanted.map(keyOf));
  const wasOpen = new Map(before.flatMap((span) => (span.until === undefined ? [[keyOf(span), span] as const] : [])));
  const isShared = ({ filter }: BridgeStreamPart) => plainFilters.some((plain) => overlaps(plain, filter));
  const open = new Map<string, ReplaySpan>();
  const closed: ClosedSpan[] = [];
  // An open span whose replay is gone is dropped, because nothing shows how far that replay has delivered.
  for (const { filter, shard, cursor } of replays) {
    const key = keyOf({ filter, shard });
    const since = wasOpen.get(key)?.since;
    if (wantedKeys.has(key) && isShared({ filter, shard })) open.set(key, { filter, shard, since: since ?? cursor });
    else if (since !== undefined) closed.push({ filter, shard, since, until: endOf(shard) });
  }
  // Storage that has lost its newest records uses their offsets again.
  const earlier = before.flatMap(({ until, ...span }) =>
    until === undefined ? [] : { ...span, until: Math.min(until, endOf(span.shard)) },
  );
  const isAhead = (span: ClosedSpan) => isShared(span) && (committed[span.shard] ?? 0) < span.until;
  return { spans: [...[...earlier.filter(isAhead), ...closed].slice(-CLOSED_MAX), ...open.values()], closed };
}
