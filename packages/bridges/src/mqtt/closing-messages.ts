// Finds messages for which the other side closes the connection. A broker of MQTT 3.1.1 has no other way to refuse a
// message, and the bridge would send it for ever, and nothing behind it. A bad network looks the same for a while.
//
//   - When several connections have ended with one message as the first of those under way, messages go one at a time.
//   - When several more have ended with that message alone under way, it is left out, and the next one is tried.
//   - A message that is left out is tried again, alone, whenever the other side has answered one, and when nothing else
//     is to be sent. It is refused when several of these connections end as well, after a later message was answered.
//   - When the other side takes none of many, it is at fault: no message is refused, and all are sent again.

/** Connections that end with the message first among others, then as many with it alone, and as many in retries. */
const ENDINGS_MAX = 3;
const LEFT_OUT_MAX = 20;

interface LeftOut {
  readonly topicName: string;
  /** Connections that it has ended since a later message was acknowledged; undefined before. */
  endings: number | undefined;
  /** Whether a later retained message of its topic has arrived. */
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
  /** By packet id, the oldest first. */
  readonly #leftOut = new Map<number, LeftOut>();

  /** Whether messages are to go one at a time, to find out which of them it is. */
  get isSuspected(): boolean {
    return this.#endings >= ENDINGS_MAX || this.#leftOut.size > 0;
  }

  /** Whether the other side has closed the connection for many messages, and has taken none between them. */
  get isEvery(): boolean {
    return this.#leftOut.size > LEFT_OUT_MAX;
  }

  verdictOn(packetId: number): 'send' | 'left out' | 'refused' {
    const leftOut = this.#leftOut.get(packetId);
    if (leftOut === undefined) return 'send';
    return (leftOut.endings ?? 0) < ENDINGS_MAX ? 'left out' : 'refused';
  }

  /** Whether the message would replace a newer retained one. */
  isSuperseded(packetId: number): boolean {
    return this.#leftOut.get(packetId)?.isSuperseded === true;
  }

  /** The other side has closed the connection; this message had waited longest for its acknowledgement. */
  closedWith({ packetId, topicName }: Message): void {
    const leftOut = this.#leftOut.get(packetId);
    if (leftOut !== undefined) {
      if (leftOut.endings !== undefined) leftOut.endings++;
      return;
    }
    // behind one that is left out a message goes alone from the beginning
    if (packetId !== this.#packetId) this.#endings = this.#leftOut.size > 0 ? ENDINGS_MAX : 0;
    this.#packetId = packetId;
    this.#endings++;
    if (this.#endings < 2 * ENDINGS_MAX) return;
    this.#leftOut.set(packetId, { topicName, endings: undefined, isSuperseded: false });
    this.#endings = 0;
  }

  /** The other side has acknowledged the message. */
  answered({ packetId, topicName, retain }: Message): void {
    for (const [id, earlier] of this.#leftOut) {
      if (id === packetId) break;
      earlier.endings ??= 0;
      earlier.isSuperseded ||= retain && earlier.topicName === topicName;
    }
    this.settled(packetId);
  }

  /** The bridge sends the message no more. */
  settled(packetId: number): void {
    this.#leftOut.delete(packetId);
    if (packetId === this.#packetId) this.#endings = 0;
  }

  beginAnew(): void {
    this.#leftOut.clear();
    this.#endings = 0;
  }
}
