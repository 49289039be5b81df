import type { MessageProperties } from '../../protocol/packets.js';

export interface RequestOptions {
  /** How long to wait for the reply, from the call. It is also the request's expiry. 1 ms to 1 day. Default 30,000. */
  readonly timeoutMs?: number | undefined;
  /**
   * The first levels of the response topic, to which a random level is added. The requester must be allowed to read
   * the topics below it, and the responder to publish to them. Default `replies`.
   */
  readonly replyTo?: string | undefined;
}

/** The first reply to a request. */
export interface Reply {
  readonly payload: Buffer;
  readonly properties: MessageProperties;
}

/** A job, or any other received message, whose properties name a response topic. */
export interface ReceivedRequest {
  readonly properties?: MessageProperties | undefined;
}
