import { StorageError } from '@robustmq/storage-adapter';
import { MqttError } from '../../protocol/errors.js';
import { ALLOWED_REASON_CODES, ReasonCode } from '../../protocol/reason-codes.js';

/** The failures that share the reason code of a quota, and so need their own text. */
const LIMITS: Partial<Record<StorageError['code'], string>> = {
  DISK_FULL: "the broker's storage is full; try again later",
  OVERLOADED: "the broker's storage is overloaded; try again later",
  RECORD_TOO_LARGE: 'the message is too large to store',
};

/** Returns the Reason String for the publisher, unless that of the reason code is accurate. */
export function textOfFailure(failure: unknown): string | undefined {
  if (failure instanceof MqttError && failure.code === 'QUOTA_EXCEEDED') return failure.message;
  return failure instanceof StorageError ? LIMITS[failure.code] : undefined;
}

/** Maps a storage failure to the reason code for the publisher. */
export function reasonOfFailure(failure: unknown): ReasonCode {
  if (failure instanceof MqttError && ALLOWED_REASON_CODES.puback.has(failure.reasonCode)) return failure.reasonCode;
  if (!(failure instanceof StorageError)) return ReasonCode.unspecifiedError;
  return failure.code in LIMITS ? ReasonCode.quotaExceeded : ReasonCode.implementationSpecificError;
}
