// Detects poison messages: messages that make the remote broker close the connection. An MQTT 3.1.1 broker has no other
// way to reject a message, and the bridge would retry it forever, blocking all later messages. An unreliable network
// causes the same symptom temporarily, so detection has several stages:
//
//   - After several disconnects with the same oldest in-flight message, messages are sent one at a time.
//   - After several more disconnects with only that message in flight, it is skipped and the next one is tried.
//   - A skipped message is retried alone after each acknowledgement, and when the bridge is idle. It is rejected if it
//     causes several more disconnects after a later message was acknowledged.
//   - If many messages are skipped and none is accepted, the remote broker is at fault. All are retried and none is
//     rejected.

/** The number of disconnects that each stage requires. */
const ENDINGS_MAX = 3;
const LEFT_OUT_MAX = 20;

interface LeftOut {
  readonly topicName: string;
  /** The disconnects it has caused since a later message was acknowledged; undefined until one is. */
  endings: number | undefined;
  /** Whether a later retained message on the same topic has been acknowledged. */
  isSuperseded: boolean;
}

interface Message {
  readonly packetId: number;
  readonly topicName: string;
  readonly retain: boolean;
}

export class ClosingMessages {
  #packetId: number | undefined;
  #endings = 0;
  /** By packet id, oldest first. */
  readonly #leftOut = new Map<number, LeftOut>();

  /** Whether messages must be sent one at a time, to isolate the poison message. */
  get isSuspected(): boolean {
    return this.#endings >= ENDINGS_MAX || this.#leftOut.size > 0;
  }

  /** Whether the remote broker has disconnected on many messages without accepting any. */
  get isEvery(): boolean {
    return this.#leftOut.size > LEFT_OUT_MAX;
  }

  verdictOn(packetId: number): 'send' | 'left out' | 'refused' {
    const leftOut = this.#leftOut.get(packetId);
    if (leftOut === undefined) return 'send';
    return (leftOut.endings ?? 0) < ENDINGS_MAX ? 'left out' : 'refused';
  }

  /** Whether the message would overwrite a newer retained message. */
  isSuperseded(packetId: number): boolean {
    return this.#leftOut.get(packetId)?.isSuperseded === true;
  }

  /** Records a disconnect by the remote broker, given the oldest in-flight message. */
  closedWith({ packetId, topicName }: Message): void {
    const leftOut = this.#leftOut.get(packetId);
    if (leftOut !== undefined) {
      if (leftOut.endings !== undefined) leftOut.endings++;
      return;
    }
    // After a skipped message, messages are already sent one at a time, so the first stage does not apply.
    if (packetId !== this.#packetId) this.#endings = this.#leftOut.size > 0 ? ENDINGS_MAX : 0;
    this.#packetId = packetId;
    this.#endings++;
    if (this.#endings < 2 * ENDINGS_MAX) return;
    this.#leftOut.set(packetId, { topicName, endings: undefined, isSuperseded: false });
    this.#endings = 0;
  }

  /** Records an acknowledgement from the remote broker. */
  answered({ packetId, topicName, retain }: Message): void {
    for (const [id, earlier] of this.#leftOut) {
      if (id === packetId) break;
      earlier.endings ??= 0;
      earlier.isSuperseded ||= retain && earlier.topicName === topicName;
    }
    this.settled(packetId);
  }

  /** Forgets a message that the bridge will not send again. */
  settled(packetId: number): void {
    this.#leftOut.delete(packetId);
    if (packetId === this.#packetId) this.#endings = 0;
  }

  beginAnew(): void {
    this.#leftOut.clear();
    this.#endings = 0;
  }
}
