// The MQTT connection of a bridge, used for both the local and the remote broker.

import type { Duplex } from 'node:stream';
import { type ProtocolVersion, ReasonCode } from '@robustmq/mqtt-broker/client';
import {
  ClientConnection as Connection,
  type ConnectionDeps,
  type ConnectionEvents as Events,
} from '@robustmq/mqtt-broker/client/internal';
import { BridgeError } from '../errors.js';

export { describeReason } from '@robustmq/mqtt-broker/client/internal';

export type ClientConnection = Connection<BridgeError>;
export type ConnectionEvents = Events<BridgeError>;

const toError = (why: string, reasonCode?: ReasonCode): BridgeError =>
  new BridgeError(reasonCode === ReasonCode.sessionTakenOver ? 'TAKEN_OVER' : 'UNREACHED', why);

/** Its errors are UNREACHED and TAKEN_OVER. */
export const createConnection = (
  stream: Duplex,
  version: ProtocolVersion,
  deps: Omit<ConnectionDeps<BridgeError>, 'toError'>,
): ClientConnection => new Connection(stream, version, { ...deps, toError });
