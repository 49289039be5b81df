import { KiB } from '@robustmq/stdx/byte-size';
import { MqttError } from '../protocol/errors.js';
import type { PublishPacket } from '../protocol/packets.js';

/** What each connection may use regardless of the node's share: 32 aliases of ordinary topics. */
const OWN_BYTES = 8 * KiB;
const TOPIC_LENGTH_MAX = 65_535;

const bytesOf = (topicLength: number): number => 2 * topicLength + 64;
const beyondOwn = (bytes: number): number => Math.max(0, bytes - OWN_BYTES);

/** What one connection may use: the largest topic for each configured alias, and for at least 32. */
export const connectionAliasBytes = (aliases: number): number => Math.max(32, aliases) * bytesOf(TOPIC_LENGTH_MAX);

/** The memory of the aliases of all connections, beyond their own. */
export interface AliasMemory {
  bytes: number;
  readonly bytesMax: number;
  readonly connectionBytesMax: number;
}

interface Binding {
  readonly topicName: string;
  /** Whether it has been used since it was bound, or last spared. */
  isUsed: boolean;
}

/**
 * The inbound topic aliases of one connection (MQTT5 §3.3.2.3.4). They do not outlive it. [MQTT-3.3.2-7]
 *
 * When memory is short, old and unused aliases are forgotten (the second-chance algorithm), and only using one again
 * closes the connection. Libraries bind an alias to each new topic, even if they never use it.
 */
export class TopicAliases {
  readonly #maximum: number;
  readonly #memory: AliasMemory;
  /** The oldest is first. */
  readonly #bindings = new Map<number, Binding>();
  #bytes = 0;
  #hasForgotten = false;

  constructor(maximum: number, memory: AliasMemory) {
    this.#maximum = maximum;
    this.#memory = memory;
  }

  /** Called when the connection ends. */
  close(): void {
    this.#bindings.clear();
    this.#grow(-this.#bytes);
  }

  /**
   * Returns the packet with its topic name resolved. Binds the alias if the packet has both. Errors:
   * TOPIC_ALIAS_INVALID, QUOTA_EXCEEDED.
   */
  resolve(packet: PublishPacket): PublishPacket {
    const alias = packet.properties?.topicAlias;
    if (alias === undefined) return packet; // the decoder rejects an empty topic without an alias
    if (alias === 0 || alias > this.#maximum) {
      throw new MqttError('TOPIC_ALIAS_INVALID', `topic alias ${alias} is not within 1 to ${this.#maximum}`, {
        clause: 'MQTT-3.3.2-9',
      });
    }
    if (packet.topicName !== '') {
      this.#bind(alias, packet.topicName);
      return packet;
    }
    const binding = this.#bindings.get(alias);
    if (binding === undefined) throw this.#unknown(alias, packet);
    binding.isUsed = true;
    return { ...packet, topicName: binding.topicName };
  }

  #bind(alias: number, topicName: string): void {
    const replaced = this.#bindings.get(alias);
    this.#grow(bytesOf(topicName.length) - (replaced ? bytesOf(replaced.topicName.length) : 0));
    // If room must be made, the others go first.
    this.#bindings.set(alias, { topicName, isUsed: !this.#fits });
    if (!this.#fits) this.#makeRoom();
  }

  #makeRoom(): void {
    this.#hasForgotten = true;
    for (const [alias, { topicName, isUsed }] of this.#bindings) {
      this.#bindings.delete(alias);
      if (isUsed) this.#bindings.set(alias, { topicName, isUsed: false });
      else this.#grow(-bytesOf(topicName.length));
      if (this.#fits) return;
    }
  }

  get #fits(): boolean {
    return this.#bytes <= this.#memory.connectionBytesMax && this.#memory.bytes <= this.#memory.bytesMax;
  }

  #grow(bytes: number): void {
    this.#memory.bytes += beyondOwn(this.#bytes + bytes) - beyondOwn(this.#bytes);
    this.#bytes += bytes;
  }

  #unknown(alias: number, { dup }: PublishPacket): MqttError {
    if (this.#hasForgotten)
      return new MqttError(
        'QUOTA_EXCEEDED',
        `topic alias ${alias} is unknown, because the memory for topic aliases was full: bind fewer or shorter topics`,
      );
    // Paho for Java 1.2.5 resends a message without its topic.
    const why = dup
      ? 'of a resent message belongs to an earlier connection; the client must resend it with its topic, or discard it'
      : 'was used before it was bound to a topic';
    return new MqttError('TOPIC_ALIAS_INVALID', `topic alias ${alias} ${why}`, { clause: 'MQTT5 §3.3.2.3.4' });
  }
}
