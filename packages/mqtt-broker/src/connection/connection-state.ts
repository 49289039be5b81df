// The phases of a connection, and the data of each phase.

import type { LinkToSession } from '../engine-api/engine-contract.js';
import type { TrackedClient } from './aedes-extension-point.js';
import type { ConnectSteps } from './connect-steps.js';

export type ConnectionState =
  | { readonly phase: 'awaiting-connect' }
  | ConnectSteps // authenticating, connecting
  | { readonly phase: 'attached'; tracked: TrackedClient | undefined; readonly link: LinkToSession }
  | { readonly phase: 'closing' }
  | { readonly phase: 'closed' };

export const AWAITING: ConnectionState = { phase: 'awaiting-connect' };
export const CLOSING: ConnectionState = { phase: 'closing' };
export const CLOSED: ConnectionState = { phase: 'closed' };
