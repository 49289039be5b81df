// What clients must see when a cluster is restored from a backup (docs/backup.md):
//
//   - A message that was acknowledged before the backup began reaches every persistent subscription and share group
//     that existed then, before or after the restore. So does a message that is published after the restore.
//   - A subscriber that was offline from the start of the backup until the restore receives no QoS 2 message twice.
//     Other subscribers receive no QoS 2 message twice that was published after the restore.
//   - Every topic has the retained message that it had when the backup began, or a later one.
//
// The exceptions are in #mayRepeat().

import {
  type Arrival,
  describe,
  History,
  type Message,
  matches,
  type Subscription,
  WILLS,
} from '../brokers/history.js';

/** The simulation times of the backup that is restored. Each is infinite until it has happened. */
export interface Timeline {
  beganMs: number;
  endedMs: number;
  restoredMs: number;
}

export interface BackupHistoryDeps {
  readonly nowMs: () => number;
  readonly violate: (what: string) => void;
  readonly timeline: Readonly<Timeline>;
  /** The clients that are offline from before the backup until the restore. */
  readonly offline: ReadonlySet<string>;
}

export class BackupHistory extends History {
  readonly #deps: BackupHistoryDeps;
  /** The payloads that each client has received. */
  readonly #received = new Map<string, Set<string>>();
  /** The retained messages that each client has received for a new subscription, by topic. */
  readonly #retained = new Map<string, Map<string, string>>();

  constructor(deps: BackupHistoryDeps) {
    const zero = () => 0;
    super({
      nowMs: deps.nowMs,
      violate: deps.violate,
      ordered: 'publisher',
      hasEnded: () => false,
      calmSinceMs: zero,
      heardAgainMs: zero,
      willsWaitUntilMs: zero,
    });
    this.#deps = deps;
  }

  /** Whether the client's subscriptions were acknowledged before the backup began. */
  isBackedUp(client: string): boolean {
    return this.#backedUp().some((subscription) => subscription.client === client);
  }

  override arrived({ client, topic, payload, qos, retain }: Arrival): void {
    this.arrivals++;
    if (retain) {
      this.#retained.set(client, (this.#retained.get(client) ?? new Map()).set(topic, payload));
      return;
    }
    if (topic === WILLS) return; // a restore publishes the wills of the clients that were connected
    const message = this.messages.get(payload);
    if (message?.topic !== topic) {
      this.#deps.violate(`${client} received ${payload} on ${topic}, which nobody published`);
      return;
    }
    const received = this.#received.get(client) ?? new Set();
    if (qos === 2 && received.has(payload) && !this.#mayRepeat(client, message))
      this.#deps.violate(`${client} received ${payload} twice at QoS 2`);
    this.#received.set(client, received.add(payload));
  }

  #mayRepeat(client: string, message: Message): boolean {
    const { timeline, offline } = this.#deps;
    if (!this.#backedUp().some((one) => one.client === client && one.group === undefined)) return true;
    if (timeline.restoredMs === Number.POSITIVE_INFINITY || message.sentMs > timeline.restoredMs) return false;
    if (!offline.has(client)) return true;
    // The restored broker does not recognize the retransmission of a delayed message.
    if (message.delaySeconds > 0 && message.lastSentMs > timeline.restoredMs) return true;
    // A delayed message that became due during the backup can be in the shard of delayed messages and in the log.
    return message.delaySeconds > 0 && message.sentMs + message.delaySeconds * 1000 < timeline.endedMs;
  }

  override judge(): void {
    const subscriptions = this.#backedUp();
    for (const subscription of subscriptions) {
      const { client, group, filter } = subscription;
      const receivers = group === undefined ? [subscription] : this.subscriptions.filter((one) => one.group === group);
      const isReceived = ({ payload }: Message) =>
        receivers.some((one) => this.#received.get(one.client)?.has(payload));
      const missing = [...this.messages.values()].filter((one) => this.#isOwed(subscription, one) && !isReceived(one));
      if (missing.length > 0)
        this.#deps.violate(`${client} (${filter}) never received ${missing.length} messages: ${describe(missing)}`);
    }
  }

  #backedUp(): Subscription[] {
    const { beganMs } = this.#deps.timeline;
    return this.subscriptions.filter((one) => one.kind === 'kept' && !one.isOver && one.acknowledgedMs < beganMs);
  }

  #isOwed({ filter, qos, acknowledgedMs }: Subscription, message: Message): boolean {
    const { beganMs, restoredMs } = this.#deps.timeline;
    const { ackedMs, sentMs } = message;
    if (ackedMs === undefined || message.expirySeconds > 0 || Math.min(qos, message.qos) === 0) return false;
    if (sentMs <= acknowledgedMs || !matches(filter, message.topic)) return false;
    return ackedMs < beganMs || sentMs > restoredMs;
  }

  /** Checks the retained messages that a client received from the restored cluster, before anyone published. */
  judgeRetainedOf(client: string): void {
    const all = [...this.messages.values()].filter(({ retain }) => retain);
    for (const topic of new Set(all.map((message) => message.topic))) {
      const sent = all.filter((message) => message.topic === topic);
      const last = sent.findLast(({ ackedMs }) => ackedMs !== undefined && ackedMs < this.#deps.timeline.beganMs);
      if (last === undefined) continue;
      const found = this.messages.get(this.#retained.get(client)?.get(topic) ?? '');
      // A resent QoS 1 message is a new message, and can replace a later one.
      const isStale = found !== undefined && found.number < last.number && !(found.qos === 1 && found.times > 1);
      if (found === undefined || isStale)
        this.#deps.violate(`${found?.payload ?? 'nothing'} is retained on ${topic} instead of ${last.payload}`);
    }
  }
}
