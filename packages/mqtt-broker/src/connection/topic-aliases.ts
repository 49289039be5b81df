import { assert } from '@robustmq/stdx/assert';
import { MqttError } from '../protocol/errors.js';
import type { PublishPacket } from '../protocol/packets.js';

/** The inbound topic aliases of one connection (MQTT5 §3.3.2.3.4). They do not outlive it. [MQTT-3.3.2-7] */
export class TopicAliases {
  readonly #maximum: number;
  #topicNames: Map<number, string> | undefined;

  constructor(maximum: number) {
    this.#maximum = maximum;
  }

  /**
   * Returns the packet with its topic name resolved. Binds the alias if the packet has both. Errors:
   * TOPIC_ALIAS_INVALID.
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
