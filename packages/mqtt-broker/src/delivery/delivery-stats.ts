import type { Traces } from '../diagnostics/traces.js';
import type { LimitReport } from '../limits/limit-report.js';
import type { BurstRefusal } from './burst-allowance.js';

/**
 *   congested   QoS 0 to a client whose socket does not keep up
 *   queueFull   QoS 1 and 2 to a client without a durable session whose queue is full
 *   tooLarge    larger than the client's Maximum Packet Size [MQTT-3.1.2-25]
 *   expired     its time was over before the client could have it
 *   hook        an embedding program said so (onDeliver)
 *   revoked     on its way when the client lost its right to read it, or due (a will, a delayed message) when its
 *               publisher had lost its own
 */
export type DropReason = 'congested' | 'queueFull' | 'tooLarge' | 'expired' | 'hook' | 'revoked';

export interface DroppedMessage {
  /** The client that would have got the message; of a share group the filter. */
  readonly client?: string | undefined;
  readonly topic?: string | undefined;
}

/** Counters of the delivery side, plain numbers that the hot path adds to. */
export class DeliveryStats {
  delivered = 0;
  /** Payload bytes of `delivered`. */
  deliveredBytes = 0;
  readonly dropped: Record<DropReason, number> = {
    ...{ congested: 0, queueFull: 0, tooLarge: 0, expired: 0, hook: 0, revoked: 0 },
  };
  /** Sent because of a replay, history and what followed. */
  replayed = 0;
  /** Acks that matched nothing in flight. */
  strayAcks = 0;
  readonly traces: Traces;
  readonly #reached: LimitReport;

  constructor(reached: LimitReport) {
    this.#reached = reached;
    this.traces = reached.events.traces;
  }

  /** A message of so many bytes was sent to so many clients; fewer than none takes it back. */
  onDelivered(payloadBytes: number, clients = 1): void {
    this.delivered += clients;
    this.deliveredBytes += payloadBytes * clients;
  }

  /** Messages do not reach a session that they match. `client` and `topic` where they are known. */
  drop(reason: DropReason, { client, topic }: DroppedMessage, count = 1): void {
    this.dropped[reason] += count;
    this.#reached.events.add('dropped', { client, topic, reason }, count);
  }

  /** QoS 0 is dropped for clients that do not keep up. `limit` is undefined where no single one is known. */
  onCongested(limit: BurstRefusal | undefined, message: DroppedMessage): void {
    this.drop('congested', message);
    this.#reached.reached(limit ?? 'burst', () => ({ clientId: message.client, topic: message.topic }));
  }

  /** Called when a queue of one client or group is full, or the whole node. `who` is called for a line in the log. */
  onQueueFull(limit: 'queue' | 'node_queue', message: DroppedMessage, who: () => object): void {
    this.drop('queueFull', message);
    this.#reached.reached(limit, who);
  }
}
