import { lastFailureOf } from '@robustmq/stdx/internal/unknown-outcome';
import { StorageError } from '@robustmq/storage-adapter';
import { MqttError } from '../../protocol/errors.js';
import { ALLOWED_REASON_CODES, ReasonCode } from '../../protocol/reason-codes.js';

/** The failures that share the reason code of a quota, and so need their own text. */
const LIMITS: Partial<Record<StorageError['code'], string>> = {
  DISK_FULL: "the broker's storage is full; try again later",
  OVERLOADED: "the broker's storage is overloaded; try again later",
  RECORD_TOO_LARGE: 'the message is too large to store',
};

/** What a publisher is told about a message that was not stored. */
export interface Refusal {
  readonly reason: ReasonCode;
  /** The Reason String, unless that of the reason code is accurate. */
  readonly text: string | undefined;
  /**
   * When a resend can succeed. `never`: the message itself is at fault. `with space`: consumers may have to empty the disk
   * first. `later` includes the failures that end this broker, because another one takes the resend.
   */
  readonly resend: 'never' | 'with space' | 'later';
}

export function refusalOf(failure: unknown): Refusal {
  return {
    reason: reasonOfFailure(failure),
    text: textOfFailure(failure),
    resend: resendAfter(lastFailureOf(failure)),
  };
}

function resendAfter(failure: unknown): Refusal['resend'] {
  if (!(failure instanceof StorageError)) return 'later';
  if (failure.code === 'RECORD_TOO_LARGE' || failure.code === 'INVALID_ARGUMENT') return 'never';
  return failure.code === 'DISK_FULL' ? 'with space' : 'later';
}

/** Returns the Reason String of the DISCONNECT that makes a client resend its message. */
export const closeTextOf = ({ text }: Refusal): string => text ?? 'a message could not be stored; send it again';

function textOfFailure(failure: unknown): string | undefined {
  if (failure instanceof MqttError && failure.code === 'QUOTA_EXCEEDED') return failure.message;
  return failure instanceof StorageError ? LIMITS[failure.code] : undefined;
}

/** Maps a storage failure to the reason code for the publisher. */
export function reasonOfFailure(failure: unknown): ReasonCode {
  if (failure instanceof MqttError && ALLOWED_REASON_CODES.puback.has(failure.reasonCode)) return failure.reasonCode;
  if (!(failure instanceof StorageError)) return ReasonCode.unspecifiedError;
  return failure.code in LIMITS ? ReasonCode.quotaExceeded : ReasonCode.implementationSpecificError;
}
