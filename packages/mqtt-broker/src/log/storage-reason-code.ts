import { StorageError } from '@robustmq/storage-adapter';
import { MqttError } from '../protocol/errors.js';
import { ALLOWED_REASON_CODES, ReasonCode } from '../protocol/reason-codes.js';

/** Maps a storage failure to the reason code for the publisher. */
export function reasonOfFailure(failure: unknown): ReasonCode {
  if (failure instanceof MqttError && ALLOWED_REASON_CODES.puback.has(failure.reasonCode)) return failure.reasonCode;
  if (!(failure instanceof StorageError)) return ReasonCode.unspecifiedError;
  switch (failure.code) {
    case 'DISK_FULL':
    case 'OVERLOADED':
    case 'RECORD_TOO_LARGE':
      return ReasonCode.quotaExceeded;
    default:
      return ReasonCode.implementationSpecificError;
  }
}
