import { assert } from '@robustmq/stdx/assert';
import { KiB } from '@robustmq/stdx/byte-size';
import { MqttError } from '../protocol/errors.js';
import type { PublishPacket } from '../protocol/packets.js';

/** What each connection may use regardless of the node's share: 32 aliases of ordinary topics. */
const OWN_BYTES = 8 * KiB;

const bytesOf = (topicName: string | undefined): number => (topicName === undefined ? 0 : 2 * topicName.length + 64);
const beyondOwn = (bytes: number): number => Math.max(0, bytes - OWN_BYTES);

/** The memory of the aliases of all connections, beyond their own. */
export interface AliasMemory {
  bytes: number;
  readonly bytesMax: number;
}

/** The inbound topic aliases of one connection (MQTT5 §3.3.2.3.4). They do not outlive it. [MQTT-3.3.2-7] */
export class TopicAliases {
  readonly #maximum: number;
  readonly #memory: AliasMemory;
  #bytes = 0;
  #topicNames: Map<number, string> | undefined;

  constructor(maximum: number, memory: AliasMemory) {
    this.#maximum = maximum;
    this.#memory = memory;
  }

  /** Called when the connection ends. */
  close(): void {
    this.#topicNames = undefined;
    this.#resize(0);
  }

  #resize(bytes: number): void {
    const growth = beyondOwn(bytes) - beyondOwn(this.#bytes);
    if (growth > 0 && this.#memory.bytes + growth > this.#memory.bytesMax)
      throw new MqttError(
        'QUOTA_EXCEEDED',
        "the node's memory for topic aliases is full: bind fewer or shorter topics",
      );
    this.#memory.bytes += growth;
    this.#bytes = bytes;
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
      this.#topicNames ??= new Map();
      this.#resize(this.#bytes + bytesOf(packet.topicName) - bytesOf(this.#topicNames.get(alias)));
      this.#topicNames.set(alias, packet.topicName);
      assert(this.#topicNames.size <= this.#maximum, 'aliases must not exceed the granted maximum');
      return packet;
    }
    const topicName = this.#topicNames?.get(alias);
    if (topicName === undefined) {
      // Paho for Java 1.2.5 uses aliases whenever they are offered, and resends a message without its topic.
      const why = packet.dup
        ? 'of a resent message belongs to an earlier connection; the client must resend it with its topic, or discard it'
        : 'was used before it was bound to a topic';
      throw new MqttError('TOPIC_ALIAS_INVALID', `topic alias ${alias} ${why}`, {
        clause: 'MQTT5 §3.3.2.3.4',
      });
    }
    return { ...packet, topicName };
  }
}
