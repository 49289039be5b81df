// One line for each client that comes, goes, or is closed for what it sent: what an operator looks for first when a
// device does not work.

import type { Clock } from '@robustmq/stdx/clock';
import { LimitedLog } from '@robustmq/stdx/limited-log';
import type { Logger } from '@robustmq/stdx/logger';
import type { ClientIdentity } from '../access/authorizer.js';
import type { EventKind, EventLog } from '../diagnostics/event-log.js';
import type { MqttError } from '../protocol/errors.js';
import { addressOf } from '../transport/transport.js';
import type { End } from './connection-end.js';

/** Lines of each kind in ten seconds: all of a building that comes back together, and little of a storm. */
const LINES_MAX = 100;

const VERSIONS = { 3: '3.1', 4: '3.1.1', 5: '5.0' } as const;

type Named = Pick<ClientIdentity, 'clientId' | 'username' | 'peer'>;

export class ClientLog {
  /** Apart, so that a storm of one kind hides no other. */
  readonly #came: LimitedLog;
  readonly #left: LimitedLog;
  readonly #faults: LimitedLog;

  readonly #events: EventLog;

  constructor(clock: Clock, logger: Logger, events: EventLog) {
    this.#events = events;
    this.#came = new LimitedLog(clock, logger, { linesMax: LINES_MAX });
    this.#left = new LimitedLog(clock, logger, { linesMax: LINES_MAX });
    this.#faults = new LimitedLog(clock, logger);
  }

  connected(client: ClientIdentity, session: { readonly sessionPresent: boolean }): void {
    const fields = () => ({ ...namesOf(client), mqtt: VERSIONS[client.version], ...session });
    this.#came.say(fields, 'a client connected');
    this.#note('connected', client, session.sessionPresent ? 'its session goes on' : 'its session begins');
  }

  /** Logs the end of a connection that had a session. */
  ended(client: ClientIdentity, { kind, detach, log }: End): void {
    if (log === 'said') return;
    if (detach.kind === 'disconnect') this.left(client, 'it disconnected');
    else if (kind === 'client-lost') this.left(client, detach.cause);
    else this.closed(client, detach.cause);
  }

  left(client: ClientIdentity, why: string): void {
    this.#left.say(() => namesOf(client), `a client left: ${why}`);
    this.#note('left', client, why);
  }

  /** The broker closed the connection, and not for what the client sent. */
  closed(client: ClientIdentity, why: string): void {
    this.#left.say(() => namesOf(client), `a client was closed: ${why}`);
    this.#note('closed', client, why);
  }

  /** The broker closed the connection, and has written a line of its own about it. */
  sentAway(client: ClientIdentity, why: string): void {
    this.#note('closed', client, why);
  }

  /** Logs a client that was closed because it broke the protocol, perhaps before it had a name. */
  closedFor(fault: Pick<MqttError, 'code' | 'message' | 'clientId'>, { clientId, username, peer }: Named): void {
    const client = { clientId: fault.clientId ?? clientId, username, peer };
    this.#faults.say({ ...namesOf(client), code: fault.code }, `a client was closed: ${fault.message}`);
    this.#note('closed', client, fault.message);
  }

  /** Notes a client that was not let in. */
  refused(client: ClientIdentity, why: string): void {
    this.#note('refused', client, why, 'connect');
  }

  #note(kind: EventKind, { clientId, username, peer }: Named, reason: string, action?: string): void {
    const client = clientId === '' ? undefined : clientId;
    this.#events.add(kind, { client, user: username, address: addressOf(peer), reason, action });
  }
}

function namesOf({ clientId, username, peer }: Named): object {
  const names = username === undefined ? { clientId } : { clientId, username };
  return { ...(clientId === '' ? {} : names), address: addressOf(peer) };
}
