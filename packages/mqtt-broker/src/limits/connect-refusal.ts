// Classifies the refusals of CONNECT, so that a diagnosis can name the remedy.

import { MqttError } from '../protocol/errors.js';
import { isTransientRefusal, ReasonCode, reasonForConnack } from '../protocol/reason-codes.js';

export type ConnectLimit = 'connections' | 'listener_connections' | 'connect_rate' | 'address_connect_rate';

export type RefusalCause =
  | ConnectLimit
  | 'sessions'
  | 'quota'
  | 'memory'
  | 'password'
  | 'credentials'
  | 'client_id'
  | 'session_owner'
  | 'will'
  | 'banned'
  | 'unavailable'
  | 'other';

/** A refusal whose cause does not follow from its reason code. */
export class ConnectRefusal extends MqttError {
  readonly refusalCause: RefusalCause;

  constructor(cause: RefusalCause, why: string, reasonCode: ReasonCode = ReasonCode.notAuthorized) {
    super(reasonCode === ReasonCode.quotaExceeded ? 'QUOTA_EXCEEDED' : 'NOT_AUTHORIZED', why, { reasonCode });
    this.refusalCause = cause;
  }
}

const CAUSES: Readonly<Partial<Record<ReasonCode, RefusalCause>>> = {
  [ReasonCode.badUserNameOrPassword]: 'password',
  [ReasonCode.notAuthorized]: 'credentials',
  [ReasonCode.maximumConnectTime]: 'credentials',
  [ReasonCode.clientIdentifierNotValid]: 'client_id',
  [ReasonCode.topicNameInvalid]: 'will',
  [ReasonCode.qosNotSupported]: 'will',
  [ReasonCode.banned]: 'banned',
};

export function causeOfRefusal(reason: ReasonCode): RefusalCause {
  return isTransientRefusal(reasonForConnack(reason)) ? 'unavailable' : (CAUSES[reason] ?? 'other');
}
