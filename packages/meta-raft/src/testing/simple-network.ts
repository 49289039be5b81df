// A simple simulated network with a fixed delay and partitions.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { NodeId } from '../core/types.js';
import type { IntroductionHandler, Introductions } from '../driver/bootstrap-handshake.js';
import type { GroupMessage, PeerReceiver, PeerTransport } from '../driver/peer-transport.js';
import { MetaError } from '../errors.js';

export class SimpleNetwork {
  readonly #clock: Clock;
  /** The one-way delay in milliseconds. */
  delayMs: number;
  readonly #receivers = new Map<NodeId, PeerReceiver>();
  readonly #answers = new Map<NodeId, IntroductionHandler>();
  readonly #cut = new Set<NodeId>();
  /** Decides whether each sent message is lost. */
  loses: (message: GroupMessage) => boolean = () => false;

  constructor(clock: Clock, delayMs: number) {
    this.#clock = clock;
    this.delayMs = delayMs;
  }

  /** Partitions the node from all others, in both directions. */
  isolate(node: NodeId): void {
    this.#cut.add(node);
  }

  heal(): void {
    this.#cut.clear();
  }

  /** Removes a node. Messages in flight to it are lost. */
  detach(node: NodeId): void {
    this.#receivers.delete(node);
    this.#answers.delete(node);
  }

  introductions(node: NodeId): Introductions {
    return {
      meet: async (peer, introduction) => {
        await new Promise<void>((resolve) => this.#clock.setTimer(this.delayMs, resolve));
        const answer = this.#cut.has(node) || this.#cut.has(peer) ? undefined : this.#answers.get(peer);
        if (!answer) throw new MetaError('UNAVAILABLE', `Node ${peer} cannot be reached.`);
        return answer(introduction);
      },
      setHandler: (answer) => {
        this.#answers.set(node, answer);
      },
    };
  }

  transport(node: NodeId): PeerTransport {
    return {
      start: (receiver) => {
        this.#receivers.set(node, receiver);
      },
      setPeers: () => {},
      send: (to, messages) => {
        const kept = messages.filter((message) => !this.loses(message));
        if (kept.length === 0 || !this.#reach(node, to)) return;
        this.#clock.setTimer(this.delayMs, () => this.#reach(node, to)?.receive(kept));
      },
      sendSnapshot: async (group, message, snapshot) => {
        const receiver = this.#reach(node, message.to);
        assert(receiver, 'the peer can be reached');
        await receiver.receiveSnapshot(group, message, snapshot.chunks());
      },
      close: async () => {},
    };
  }

  #reach(from: NodeId, to: NodeId): PeerReceiver | undefined {
    return this.#cut.has(from) || this.#cut.has(to) ? undefined : this.#receivers.get(to);
  }
}
