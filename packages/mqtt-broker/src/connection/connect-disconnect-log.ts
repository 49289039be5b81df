// Logs a line whenever a client connects, disconnects or is closed for a protocol error. Operators check these lines
// first when a device does not work.

import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { ClientIdentity } from '../access/authorizer.js';
import type { EventKind, EventLog } from '../diagnostics/event-log.js';
import { CLIENT_DISCONNECTED } from '../diagnostics/event-reasons.js';
import type { RefusalCause } from '../limits/connect-refusal.js';
import { addressOf } from '../network/transport/transport.js';
import type { MqttError } from '../protocol/errors.js';
import type { End } from './close-cause.js';

/**
 * Maximum lines of each kind per ten seconds. This is enough when all devices of a building reconnect at once. A larger
 * storm is only sampled.
 */
const LINES_MAX = 100;

const VERSIONS = { 3: '3.1', 4: '3.1.1', 5: '5.0' } as const;

type Named = Pick<ClientIdentity, 'clientId' | 'username' | 'peer'>;

export class ConnectDisconnectLog {
  /** Separate rate limits, so that a flood of one kind does not hide the others. */
  readonly #connects: RateLimitedLog;
  readonly #disconnects: RateLimitedLog;
  readonly #faults: RateLimitedLog;

  readonly #events: EventLog;

  constructor(clock: Clock, logger: Logger, events: EventLog) {
    this.#events = events;
    this.#connects = new RateLimitedLog(clock, logger, { linesMax: LINES_MAX });
    this.#disconnects = new RateLimitedLog(clock, logger, { linesMax: LINES_MAX });
    this.#faults = new RateLimitedLog(clock, logger);
  }

  connected(client: ClientIdentity, session: { readonly sessionPresent: boolean }): void {
    const fields = () => ({ ...namesOf(client), mqtt: VERSIONS[client.version], ...session });
    this.#connects.log(fields, 'a client connected');
    this.#record('connected', client, session.sessionPresent ? 'its session is resumed' : 'its session is new');
  }

  /** Logs the end of a connection that had a session. */
  ended(client: ClientIdentity, { kind, detach, isLogged }: End): void {
    if (isLogged) return;
    if (detach.kind === 'disconnect') this.left(client, CLIENT_DISCONNECTED);
    else if (kind === 'client-lost') this.left(client, detach.cause);
    else this.closed(client, detach.cause);
  }

  left(client: ClientIdentity, why: string): void {
    this.#disconnects.log(() => namesOf(client), `a client left: ${why}`);
    this.#record('left', client, why);
  }

  /** Logs that the broker closed the connection for a reason other than a protocol error. */
  closed(client: ClientIdentity, why: string): void {
    this.#disconnects.log(() => namesOf(client), `a client was closed: ${why}`);
    this.#record('closed', client, why);
  }

  /** Records the event only, because the caller has already logged why the broker closed the connection. */
  disconnectedByBroker(client: ClientIdentity, why: string): void {
    this.#record('closed', client, why);
  }

  /** Logs a client that was closed for a protocol violation, possibly before its client id was known. */
  closedFor(fault: Pick<MqttError, 'code' | 'message' | 'clientId'>, { clientId, username, peer }: Named): void {
    const client = { clientId: fault.clientId ?? clientId, username, peer };
    this.#faults.log({ ...namesOf(client), code: fault.code }, `a client was closed: ${fault.message}`);
    this.#record('closed', client, fault.message);
  }

  /** Records an event for a refused client. */
  refused(client: ClientIdentity, why: string, cause: RefusalCause): void {
    this.#record('refused', client, why, cause);
  }

  #record(kind: EventKind, { clientId, username, peer }: Named, reason: string, refusalCause?: RefusalCause): void {
    const action = refusalCause && 'connect';
    const client = clientId === '' ? undefined : clientId;
    this.#events.add(kind, { client, user: username, address: addressOf(peer), reason, action, refusalCause });
  }
}

function namesOf({ clientId, username, peer }: Named): object {
  const names = username === undefined ? { clientId } : { clientId, username };
  return { ...(clientId === '' ? {} : names), address: addressOf(peer) };
}
