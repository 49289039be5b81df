// The record in the metadata of a session that must outlive its connection, or whose will must.
//
// Format: JSON, so that an operator can read it with any client of the meta service. `v` is the format; a
// reader refuses one it does not know. Byte strings are base64.
//
//   {"v":2,"user":"u","born":1,"from":[0,120,7,0],"epoch":4,"expiry":3600,"offlineSince":1764000000000,"at":17,"since":3,
//    "will":{"topic":"w","payload":"Z29uZQ==","qos":1,"retain":false,"username":"u","epoch":4,"properties":{…}},"late":[]}
//
// `late` are wills of earlier connections that storage has not taken yet, mostly none. `untold` is true in what is
// written before the first CONNACK, and absent in all that follows.
//
// The subscriptions of a session have keys of their own (subscription-record.ts). In format 1 they were a list in this
// record, `subscriptions`.

import { MqttError } from '../protocol/errors.js';
import type { Properties, QoS, Will } from '../protocol/packets.js';
import { decodeSubscriptionFields, type SubscriptionRecord } from './subscription-record.js';
import { list, object, text, wholeNumber } from './written-fields.js';

export interface WillRecord {
  readonly will: Will;
  /** The user name of the client that set the will: its right to publish is checked again when the will comes due. */
  readonly username: string | undefined;
  /**
   * The epoch of the connection that set the will. The epoch of the session may have risen since, by a CONNECT that was
   * refused, and may be lower in the stored record. Under one epoch there is one will, before a kill and after it
   * (will-publisher.ts).
   */
  readonly epoch: number;
}

/** The life that every cluster of one continues (cluster-of-one.ts). Also stands for an unknown holder. */
export const BEFORE = 0;

/** Which broker of several has the session. */
export interface SessionHolder {
  /** The epoch of the broker. */
  readonly broker: number;
  /** The epoch of the session with which the broker got it: what its log says of lower ones was settled elsewhere. */
  readonly since: number;
}

/** The holder of a new session. BEFORE is not written: not every storage has the cursor generations of a holder. */
export function holderFor(broker: number, since: number): SessionHolder | undefined {
  return broker === BEFORE ? undefined : { broker, since };
}

export interface SessionRecord {
  /** The user it belongs to; undefined for an anonymous one. */
  readonly username: string | undefined;
  /** The first epoch of the session: anything with a lower one belongs to an ended session of this client id. */
  readonly born: number;
  /**
   * By message shard, where the shard ended when the session began: the floor of its cursor. Empty for a transient
   * session.
   */
  readonly beginnings: readonly number[];
  /** Counts the owners of this client id: a writer with an older one is fenced. */
  readonly epoch: number;
  /** Seconds the session lives on without a connection; 0 ends with it. */
  readonly expirySeconds: number;
  /** Milliseconds since 1970 UTC; undefined while connected, and so also after the broker was killed. */
  readonly offlineSinceMs: number | undefined;
  readonly will: WillRecord | undefined;
  /** Wills of earlier connections that storage has not taken yet. */
  readonly lateWills?: readonly WillRecord[] | undefined;
  /** The broker that has the session; undefined where one broker at a time has all sessions. */
  readonly holder?: SessionHolder | undefined;
  /**
   * True if the record was written before the first CONNACK: after a kill nobody knows whether the client was told of
   * the session.
   */
  readonly isUntold?: true | undefined;
}

const FORMAT = 2;
/** The earlier format, with the subscriptions inside. */
const FORMAT_WHOLE = 1;

export function encodeSessionRecord(record: SessionRecord): Buffer {
  const { username, born, beginnings, epoch, expirySeconds, offlineSinceMs, will, lateWills, holder, isUntold } =
    record;
  return Buffer.from(
    JSON.stringify({
      v: FORMAT,
      user: username,
      born,
      from: beginnings,
      epoch,
      expiry: expirySeconds,
      offlineSince: offlineSinceMs,
      will: will && encodeWill(will),
      late: lateWills?.map(encodeWill),
      at: holder?.broker,
      since: holder?.since,
      untold: isUntold,
    }),
  );
}

function encodeWill({ will, username, epoch }: WillRecord): object {
  return {
    topic: will.topicName,
    payload: will.payload.toString('base64'),
    qos: will.qos,
    retain: will.retain,
    username,
    epoch,
    properties: will.properties && {
      ...will.properties,
      correlationData: will.properties.correlationData?.toString('base64'),
    },
  };
}

/** The shape of the JSON as this file writes it; every field is checked before it is believed. */
interface WrittenSession {
  v?: unknown;
  user?: unknown;
  born?: unknown;
  from?: unknown;
  epoch?: unknown;
  expiry?: unknown;
  offlineSince?: unknown;
  subscriptions?: unknown;
  will?: unknown;
  late?: unknown;
  at?: unknown;
  since?: unknown;
  untold?: unknown;
}

export interface WrittenRecord {
  readonly record: SessionRecord;
  /** The subscriptions in a record of format 1; undefined where they have keys of their own. */
  readonly subscriptions: readonly SubscriptionRecord[] | undefined;
}

/** Errors: CORRUPT_SESSION_RECORD, with the client id in the message. */
export function decodeSessionRecord(clientId: string, bytes: Buffer): WrittenRecord {
  try {
    const written = JSON.parse(bytes.toString('utf8')) as WrittenSession; // checked field by field below
    if (written.v !== FORMAT && written.v !== FORMAT_WHOLE)
      throw new TypeError(`format ${String(written.v)} is neither ${FORMAT_WHOLE} nor ${FORMAT}`);
    const epoch = wholeNumber(written.epoch, 'epoch');
    const subscriptions =
      written.v === FORMAT ? undefined : list(written.subscriptions, 'subscriptions').map(decodeSubscriptionFields);
    const record = {
      username: written.user === undefined ? undefined : text(written.user, 'user'),
      born: wholeNumber(written.born, 'born'),
      beginnings: list(written.from, 'from').map((offset) => wholeNumber(offset, 'from')),
      epoch,
      expirySeconds: wholeNumber(written.expiry, 'expiry'),
      offlineSinceMs:
        written.offlineSince === undefined ? undefined : wholeNumber(written.offlineSince, 'offlineSince'),
      will: written.will === undefined ? undefined : decodeWill(written.will, epoch),
      lateWills:
        written.late === undefined ? undefined : list(written.late, 'late').map((will) => decodeWill(will, epoch)),
      holder:
        written.at === undefined
          ? undefined
          : { broker: wholeNumber(written.at, 'at'), since: wholeNumber(written.since, 'since') },
      isUntold: written.untold === true ? (true as const) : undefined,
    };
    return { record, subscriptions };
  } catch (cause) {
    throw new MqttError('CORRUPT_SESSION_RECORD', `the session of client "${clientId}" cannot be read from meta`, {
      cause,
    });
  }
}

/** The part of a record that is needed of a whole fleet when a broker has ended. */
export interface HeldRecord extends Pick<SessionRecord, 'holder' | 'born'> {
  /** `connected`: its client was there, and no will is due. `away`: all others. */
  readonly client: 'connected' | 'away';
}

/**
 * Reads from a record which broker has the session. A record that cannot be read yields none: whoever reads it in full
 * reports the damage.
 */
export function holderIn(bytes: Buffer): HeldRecord {
  try {
    const written = JSON.parse(bytes.toString('latin1')) as WrittenSession; // numbers, checked below
    const { at, since, born, offlineSince, will, late } = written;
    const holder = at === undefined ? undefined : { broker: wholeNumber(at, 'at'), since: wholeNumber(since, 'since') };
    const client = (offlineSince ?? will ?? late) === undefined ? 'connected' : 'away';
    return { holder, born: wholeNumber(born, 'born'), client };
  } catch {
    return { holder: undefined, born: 0, client: 'away' };
  }
}

/** `sessionEpoch`: of a will that was written before wills had one of their own. */
function decodeWill(written: unknown, sessionEpoch: number): WillRecord {
  const fields = object(written, 'will');
  const properties = fields['properties'] === undefined ? undefined : object(fields['properties'], 'properties');
  const correlationData = properties?.['correlationData'];
  return {
    will: {
      topicName: text(fields['topic'], 'topic'),
      payload: Buffer.from(text(fields['payload'], 'payload'), 'base64'),
      qos: wholeNumber(fields['qos'], 'qos', 2) as QoS, // 0 to 2
      retain: fields['retain'] === true,
      properties:
        properties &&
        // Written by encodeWill from the decoder's checked properties; only the bytes changed their form.
        ({
          ...properties,
          ...(correlationData === undefined
            ? {}
            : { correlationData: Buffer.from(text(correlationData, 'correlationData'), 'base64') }),
        } as Properties),
    },
    username: fields['username'] === undefined ? undefined : text(fields['username'], 'username'),
    epoch: fields['epoch'] === undefined ? sessionEpoch : wholeNumber(fields['epoch'], 'epoch'),
  };
}
