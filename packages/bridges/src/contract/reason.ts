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

/**
 * A dead letter stores only the text of its reason. The bridge writes the code at its start for a webhook, and at its end
 * for other targets, so a target's answer cannot pass for one.
 */
const CODE = /^status \d{3}\b|(?:SQLSTATE [\dA-Z]{5}|reason code 0x[\da-f]{2}|Kafka error \d{1,3})(?=\)$)/;

/** Returns the target's status or error code in the reason of a dead letter, if it has one. */
export const codeIn = (reason: string): string | undefined => CODE.exec(reason)?.[0];
