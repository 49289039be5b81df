import type { Message } from '../../protocol/message.js';

/**
 * Counts the messages that wait for a message shard, and that a QoS 0 message may have to follow. A client's own
 * messages are counted by its AckQueue.
 */
export class UndispatchedMessages {
  readonly #retainedByTopic = new Map<string, number>();
  #inProcess = 0;

  add(message: Message): void {
    this.#count(message, 1);
  }

  remove(message: Message): void {
    this.#count(message, -1);
  }

  /** Returns whether one of them must be delivered before this message. */
  precede({ retain, topicName, publisherId }: Message): boolean {
    return (retain && this.#retainedByTopic.has(topicName)) || (publisherId === '' && this.#inProcess > 0);
  }

  #count({ retain, topicName, publisherId }: Message, change: 1 | -1): void {
    if (publisherId === '') this.#inProcess += change;
    if (!retain) return;
    const count = (this.#retainedByTopic.get(topicName) ?? 0) + change;
    if (count === 0) this.#retainedByTopic.delete(topicName);
    else this.#retainedByTopic.set(topicName, count);
  }
}
