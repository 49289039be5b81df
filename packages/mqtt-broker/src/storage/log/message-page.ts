import type { OutgoingMessage } from '../../protocol/outgoing-message.js';

export interface ReadMessage {
  readonly offset: number;
  readonly message: OutgoingMessage;
}

export interface MessagePage {
  readonly messages: readonly ReadMessage[];
  /** The next offset to read. */
  readonly next: number;
  /** Set if retention has deleted the records before `next`. */
  readonly isDeleted?: true;
}

export interface MessageRange {
  readonly from: number;
  readonly maxRecords: number;
  readonly maxBytes?: number | undefined;
  /** The consumer to report if retention has deleted unread messages. */
  readonly consumer: string;
}

/** Returns the part of a page from `offset` onward. */
export function pageFrom(page: MessagePage, offset: number): MessagePage {
  if (page.isDeleted) return page;
  const { messages, next } = page;
  const first = messages.findIndex((message) => message.offset >= offset);
  return { messages: first < 0 ? [] : messages.slice(first), next };
}
