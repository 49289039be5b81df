import { CodedError, type CodedErrorOptions, type ErrorCatalogue } from '@robustmq/stdx/coded-error';

export const BRIDGE_ERRORS = {
  INVALID_ROUTE: { next: 'never', when: 'a route in `in` or `out` is invalid' },
  INVALID_COLUMN: { next: 'never', when: 'a template in `columns` is invalid' },
  INVALID_PAYLOAD_RULE: { next: 'never', when: '`when`, `changed`, `schema` or `decode` is invalid' },
  UNREACHED: {
    next: 'later',
    when: 'the target of a bridge is unreachable, closed the connection, or reported a temporary failure',
  },
  TAKEN_OVER: { next: 'later', when: 'another client has connected with the client id of a bridge' },
  INVALID_URL: { next: 'never', when: 'the URL of a bridge is invalid or has an unsupported scheme' },
  REFUSED: {
    next: 'later',
    when: 'the target refuses the connection or rejects every message, which indicates a configuration error',
  },
} as const satisfies ErrorCatalogue;

export type BridgeErrorCode = keyof typeof BRIDGE_ERRORS;

export interface BridgeErrorOptions extends CodedErrorOptions {
  /** The retry delay that the target requested, in milliseconds. */
  readonly afterMs?: number | undefined;
  /** The message with the target's answer; see Reason. */
  readonly unredacted?: string | undefined;
}

/** Matches the TLS error codes for a certificate from an unknown CA. */
const UNKNOWN_AUTHORITY = /SELF_SIGNED|UNABLE_TO_(GET_ISSUER|VERIFY)/;

/** The error class of this package. */
export class BridgeError extends CodedError<BridgeErrorCode> {
  readonly afterMs: number | undefined;
  readonly unredacted: string | undefined;

  constructor(code: BridgeErrorCode, message: string, options: BridgeErrorOptions = {}) {
    const { code: cause } = Object(options.cause) as { code?: unknown }; // may be any thrown value
    const advice = UNKNOWN_AUTHORITY.test(String(cause)) ? ': set ca to the CA certificate of the target' : '';
    super({ code, kind: BRIDGE_ERRORS[code] }, `${message}${advice}`, options);
    this.afterMs = options.afterMs;
    this.unredacted = options.unredacted;
  }
}
