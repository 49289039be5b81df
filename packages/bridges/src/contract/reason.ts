/**
 * Why a message was not delivered. A target's answer may repeat the payload, or a token in the URL, and the bridge's
 * state and the log have readers who may see neither.
 */
export interface Reason {
  /** The status or error code, and the bridge's explanation. It contains no text that could quote a message. */
  readonly why: string;
  /** The reason with the target's answer, if `why` omits that. Only for the dead letter and the log level `debug`. */
  readonly unredacted?: string | undefined;
  /** Whether the message has an invalid or conflicting value. That says nothing about the target, and starts no hold. */
  readonly isInvalid?: boolean;
}
