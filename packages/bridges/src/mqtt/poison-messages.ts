// Detects poison messages: messages that make the remote broker close the connection. An MQTT 3.1.1 broker has no other
// way to reject a message. Without detection, the bridge would retry such a message forever and block all later
// messages. An unreliable network causes the same symptom temporarily, so detection has several stages:
//
//   - After several disconnects with the same oldest in-flight message, messages are sent one at a time.
//   - After several more disconnects with only that message in flight, it is skipped and the next one is tried.
//   - A skipped message is retried alone after each acknowledgement, and when the bridge is idle. Once a later message
//     has been acknowledged, further disconnects count against the skipped message. After several, it is rejected.
//   - If many messages are skipped and none is accepted, the remote broker is at fault. All are retried and none is
//     rejected.
//   - After a reconnect, other topics are sent before those of skipped messages, so that one sender cannot block them.

/** The number of disconnects that each stage requires. */
const DISCONNECTS_MAX = 3;
const SKIPPED_MAX = 20;
const SUSPECT_TOPICS_MAX = 1024;

interface Skipped {
  readonly topicName: string;
  /**
   * The number of disconnects that this message has caused since a later message was acknowledged. Undefined if no
   * later message has been acknowledged yet.
   */
  disconnects: number | undefined;
  /** Whether a later retained message on the same topic has been acknowledged. */
  isSuperseded: boolean;
}

interface Message {
  readonly packetId: number;
  readonly topicName: string;
  readonly retain: boolean;
}

export class PoisonDetector {
  #packetId: number | undefined;
  #disconnects = 0;
  /** By packet id, oldest first. */
  readonly #skipped = new Map<number, Skipped>();

  /** The topics that most recently had a poison message, and no accepted message since. */
  readonly suspectTopics = new Set<string>();

  /** Whether messages must be sent one at a time, to isolate the poison message. */
  get isSuspected(): boolean {
    return this.#disconnects >= DISCONNECTS_MAX || this.#skipped.size > 0;
  }

  /** Whether the remote broker has disconnected on many messages without accepting any. */
  get isRemoteAtFault(): boolean {
    if (this.#skipped.size <= SKIPPED_MAX) return false;
    return [...this.#skipped.values()].filter(({ disconnects }) => disconnects === undefined).length > SKIPPED_MAX;
  }

  classify(packetId: number): 'send' | 'skipped' | 'refused' {
    const skipped = this.#skipped.get(packetId);
    if (skipped === undefined) return 'send';
    if (skipped.disconnects === undefined) return 'skipped';
    return skipped.disconnects < DISCONNECTS_MAX ? 'send' : 'refused';
  }

  /** Whether the message would overwrite a newer retained message. */
  isSuperseded(packetId: number): boolean {
    return this.#skipped.get(packetId)?.isSuperseded === true;
  }

  /** Records a disconnect by the remote broker, given the oldest in-flight message. */
  onDisconnect({ packetId, topicName }: Message): void {
    const skipped = this.#skipped.get(packetId);
    if (skipped !== undefined) {
      if (skipped.disconnects !== undefined) skipped.disconnects++;
      return;
    }
    // After a skipped message, messages are already sent one at a time, so the first stage does not apply.
    if (packetId !== this.#packetId) this.#disconnects = this.#skipped.size > 0 ? DISCONNECTS_MAX : 0;
    this.#packetId = packetId;
    this.#disconnects++;
    if (this.#disconnects < 2 * DISCONNECTS_MAX) return;
    this.#skipped.set(packetId, { topicName, disconnects: undefined, isSuperseded: false });
    this.suspect(topicName);
    this.#disconnects = 0;
  }

  suspect(topicName: string): void {
    const [oldest = topicName] = this.suspectTopics.add(topicName);
    if (this.suspectTopics.size > SUSPECT_TOPICS_MAX) this.suspectTopics.delete(oldest);
  }

  /** Records an acknowledgement from the remote broker. */
  onAcknowledged({ packetId, topicName, retain }: Message): void {
    for (const [id, earlier] of this.#skipped) {
      if (id === packetId) break;
      earlier.disconnects ??= 0;
      earlier.isSuperseded ||= retain && earlier.topicName === topicName;
    }
    this.forget(packetId);
  }

  /** Forgets a message that the bridge will not send again. */
  forget(packetId: number): void {
    this.#skipped.delete(packetId);
    if (packetId === this.#packetId) this.#disconnects = 0;
  }

  reset(): void {
    this.#skipped.clear();
    this.#disconnects = 0;
  }
}
