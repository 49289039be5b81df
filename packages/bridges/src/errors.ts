import { CodedError, type CodedErrorOptions, type ErrorCatalogue } from '@robustmq/stdx/coded-error';

export const BRIDGE_ERRORS = {
  INVALID_ROUTE: { next: 'never', when: 'a line of `in` or `out` cannot be read' },
  INVALID_COLUMN: { next: 'never', when: 'an entry of `columns` cannot be read' },
  UNREACHED: {
    next: 'later',
    when: 'the other side of a bridge does not answer, has ended the connection, or says "later"',
  },
  TAKEN_OVER: { next: 'later', when: 'another client has connected with the client id of a bridge' },
  INVALID_URL: { next: 'never', when: 'a bridge has no target for the address of its other side' },
  REFUSED: {
    next: 'later',
    when: 'the other side lets the bridge in no more, or refuses all it sends: it is the configuration',
  },
} as const satisfies ErrorCatalogue;

export type BridgeErrorCode = keyof typeof BRIDGE_ERRORS;

export interface BridgeErrorOptions extends CodedErrorOptions {
  /** The retry delay that the target requested, in milliseconds. */
  readonly afterMs?: number | undefined;
}

/** Matches the TLS error codes for a certificate from an unknown CA. */
const UNKNOWN_AUTHORITY = /SELF_SIGNED|UNABLE_TO_(GET_ISSUER|VERIFY)/;

/** The error class of this package. */
export class BridgeError extends CodedError<BridgeErrorCode> {
  readonly afterMs: number | undefined;

  constructor(code: BridgeErrorCode, message: string, options: BridgeErrorOptions = {}) {
    const { code: cause } = Object(options.cause) as { code?: unknown }; // may be any thrown value
    const advice = UNKNOWN_AUTHORITY.test(String(cause))
      ? ': name the authority of its certificate in the setting ca'
      : '';
    super({ code, kind: BRIDGE_ERRORS[code] }, `${message}${advice}`, options);
    this.afterMs = options.afterMs;
  }
}
