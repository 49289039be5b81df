// Reports that many clients disconnected at once. The report lasts as long as most of them are missing.
//
// The detector watches the cluster-wide client count rather than individual disconnects. So short-lived clients raise
// no alarm, and neither do clients that move to another node.

import { toTimestamp } from '../api-schemas/common-fields.js';
import type { Alarm } from '../api-schemas/index.js';
import type { PeerQueryFanOut } from '../peer-queries/peer-query-fan-out.js';
import { int, sentence } from '../peer-queries/status-descriptions.js';

const WINDOW_MS = 30_000;
/**
 * A drop is a loss of at least a fifth of all clients and at least 10 clients. A loss of 1,000 clients is always a
 * drop.
 */
const DROP = { share: 0.2, min: 10, always: 1_000 } as const;
/** How many events are searched for a common address and reason. The limit applies to each event kind on each node. */
const EVENTS_MAX = 5_000;
/** Compensates for the rounding of sample times. */
const MARGIN_MS = 2_500;

interface ClientCount {
  readonly atMs: number;
  readonly clients: number;
}

interface Drop {
  readonly from: ClientCount;
  readonly to: ClientCount;
  readonly count: number;
}

/**
 * Returns the largest drop in the client count. A drop is ignored once more than half of its clients have returned.
 * `counts` is oldest first and ends with the current count.
 */
export function findDrop(counts: readonly ClientCount[]): Drop | undefined {
  const present = counts.at(-1)?.clients ?? 0;
  let found: Drop | undefined;
  for (const [index, to] of counts.entries())
    for (let before = index - 1; before >= 0; before--) {
      const from = counts[before];
      if (from === undefined || to.atMs - from.atMs > WINDOW_MS) break;
      const count = from.clients - to.clients;
      if (count < 0) break; // a drop ends at its lowest point
      const isLarge = count >= Math.max(DROP.min, Math.min(DROP.always, from.clients * DROP.share));
      if (isLarge && from.clients - present >= count / 2 && count > (found?.count ?? 0)) found = { from, to, count };
    }
  return found;
}

export class MassDisconnectDetector {
  readonly #cluster: PeerQueryFanOut;
  /** The cached cause, so that the events of a drop are read only once. */
  #explained: { readonly key: string; readonly cause: string } | undefined;

  constructor(cluster: PeerQueryFanOut) {
    this.#cluster = cluster;
  }

  /** `counts` is as for findDrop(). */
  async alarms(counts: readonly ClientCount[]): Promise<Alarm[]> {
    const drop = findDrop(counts);
    if (drop === undefined) return [];
    const { from, to, count } = drop;
    const key = `${from.atMs} ${count}`;
    const cause = this.#explained?.key === key ? this.#explained.cause : await this.#causeOf(drop);
    this.#explained = { key, cause };
    return [
      {
        id: 'mass-disconnect',
        severity: 'critical',
        oneTimeEventAt: toTimestamp(to.atMs),
        message: `${int(count)} clients disconnected within ${Math.max(1, Math.ceil((to.atMs - from.atMs) / 1000))} s`,
        details: `${cause}Connected before: ${int(from.clients)}, now: ${int(counts.at(-1)?.clients ?? 0)}.`,
        recommendations: [
          { message: 'Check the disconnect reasons.', command: 'robust-server events' },
          { message: 'Check what they have in common: a gateway, a proxy, a network or a power supply.' },
        ],
      },
    ];
  }

  /** Describes the address and the reason that most of the clients have in common. */
  async #causeOf({ from, to, count }: Drop): Promise<string> {
    const query = { limit: EVENTS_MAX, sinceMs: from.atMs - MARGIN_MS, beforeMs: to.atMs + MARGIN_MS };
    const request = (['left', 'closed'] as const).map((kind) => this.#cluster.query('events', { ...query, kind }));
    const events = (await Promise.all(request)).flatMap(({ answers }) =>
      answers.flatMap((response) => response.events),
    );
    const host = majority(events.map(({ address }) => address?.replace(/:\d+$/, '')));
    const reason = majority(events.map((event) => event.reason));
    const share = (part: number) => (part === events.length && part >= count ? 'all' : 'most');
    const isKnown = events.length >= Math.min(count / 2, EVENTS_MAX);
    const sample = events.length < count ? ` of the last ${int(events.length)}` : '';
    const parts = [
      host && `${share(host.count)}${sample} from ${host.text}`,
      reason && `reason for ${share(reason.count)}${sample}: ${reason.text}`,
    ];
    return isKnown ? parts.map((part) => (part ? `${sentence(part)} ` : '')).join('') : '';
  }
}

/** Returns the value that more than half of the items have. */
function majority(
  texts: readonly (string | undefined)[],
): { readonly text: string; readonly count: number } | undefined {
  const counts = new Map<string, number>();
  for (const text of texts) if (text !== undefined) counts.set(text, (counts.get(text) ?? 0) + 1);
  for (const [text, count] of counts) if (count > texts.length / 2) return { text, count };
  return undefined;
}
