import { ReasonCode } from './reason-codes.js';

const TEXTS = new Map<ReasonCode, string>([
  [ReasonCode.unspecifiedError, 'the broker could not process it; try again'],
  [ReasonCode.implementationSpecificError, 'storage failed; try again'],
  [ReasonCode.notAuthorized, 'the access rules do not allow it'],
  [ReasonCode.serverBusy, 'the broker is overloaded; try again later'],
  [ReasonCode.topicFilterInvalid, 'the topic filter is not valid, too long, or has too many levels'],
  [ReasonCode.topicNameInvalid, 'the topic name is not valid, too long, or has too many levels'],
  [ReasonCode.quotaExceeded, 'a limit of the broker is reached'],
]);

/** Returns a human-readable reason for a rejected packet, or undefined if the code is self-explanatory. */
export function reasonText(code: ReasonCode): string | undefined {
  return TEXTS.get(code);
}
