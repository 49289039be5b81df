// The metadata record of a persistent session, or of a clean session that has a will.
//
// The record is JSON, so that an operator can read it with any metadata client. `v` is the format version, and readers
// reject unknown versions. Byte strings are base64.
//
//   {"v":2,"user":"u","born":1,"from":[0,120,7,0],"epoch":4,"expiry":3600,"offlineSince":1764000000000,"at":17,"since":3,
//    "will":{"topic":"w","payload":"Z29uZQ==","qos":1,"retain":false,"username":"u","epoch":4,"properties":{…}},"late":[]}
//
// `late` lists wills of earlier connections that are not stored as messages yet, usually none. Each has the time when
// it became `due`, unless release 0.14 has written it. `untold` is true in
// records written before the first CONNACK, and absent afterwards. `imported` is described in imported-queue.ts.
// `rewind` is present once the session has been rewound: {"atMs":1764000000000,"pending":{"1":40}}.
// `spans` is present for a bridge whose filters overlap streams (replay-spans.ts). Release 0.14 drops it.
// `packet` is the outbound packet id with which a restored session continues. Release 0.8 drops it.
// `released` is true if another user may take the session over. Release 0.15 drops it, so that `user` keeps the session.
// `requested` is the expiry that CONNECT asked for, if `expiry` is the server's maximum.
// A will has `allowed` if an aedes program has judged it at CONNECT, and `original` if the program has changed it.
// `original` omits an unchanged payload. Release 0.10 ignores both, and reads the changed will.
// A will has `delay`, in seconds, if it was set for a `$delayed/` topic. Release 0.14 ignores it.
// The session and each will have `login`, a string, if their login had permissions (access/login-permissions.ts).
//
// Subscriptions have their own keys (subscription-record.ts). Format 1 stored them in this record, as `subscriptions`.

import { MqttError } from '../../protocol/errors.js';
import type { Properties, QoS, Will, WillReview } from '../../protocol/packets.js';
import { decodeImportedQueue, type ImportedQueue } from './imported-queue.js';
import { list, object, text, wholeNumber } from './json-field-validators.js';
import { decodeReplaySpans, type ReplaySpan } from './replay-spans.js';
import { decodeSince, decodeSubscriptionFields, type SubscriptionRecord } from './subscription-record.js';

export interface WillRecord {
  readonly will: Will;
  readonly review?: WillReview | undefined;
  /** If set, the due will becomes a delayed message. This is independent of its Will Delay Interval. */
  readonly delaySeconds?: number | undefined;
  /** The user who set the will. The publish permission is checked again when the will is due. */
  readonly username: string | undefined;
  readonly loginPermissions?: string | undefined;
  /**
   * The epoch of the connection that set the will. It identifies the will, even across a crash (will-publisher.ts). It
   * can differ from the session's epoch, which may be higher after a refused CONNECT and may be lower in the stored
   * record.
   */
  readonly epoch: number;
  /** When it became due, in Unix milliseconds. Its client's retained messages from before are older than the will. */
  dueMs?: number | undefined;
}

/**
 * The epoch that a standalone broker uses at every start (single-node-cluster.ts). Also stands for an unknown owner.
 */
export const STANDALONE_EPOCH = 0;

/** The broker that owns a session in a cluster. */
export interface SessionHolder {
  /** The epoch of the broker. */
  readonly broker: number;
  /**
   * The session epoch at which the broker acquired the session. Entries with lower epochs in its session log are
   * obsolete.
   */
  readonly since: number;
}

/**
 * Returns the owner of a new session, or undefined for STANDALONE_EPOCH. A session with an owner needs consumer group
 * generations, which some storage backends lack.
 */
export function holderFor(broker: number, since: number): SessionHolder | undefined {
  return broker === STANDALONE_EPOCH ? undefined : { broker, since };
}

/** See engine/session-lifecycle/session-rewinder.ts. */
export interface RewindRecord {
  /** When the last rewind was applied. It changes with each rewind, and so invalidates older index checkpoints. */
  readonly atMs: number;
  /** By message shard, the offsets of a rewind that must be applied before the client is admitted. */
  readonly pending?: ReadonlyMap<number, number> | undefined;
}

export interface SessionRecord {
  /** The user who owns the session, or undefined if it is anonymous. */
  readonly username: string | undefined;
  /** Set if an operator has released the session, until another user owns it (engine/session-lifecycle/session-owner.ts). */
  readonly isTransferable?: true | undefined;
  /** Those of the last login, for previews and diagnosis. Deliveries use those of the connection. */
  readonly loginPermissions?: string | undefined;
  /** The session's first epoch. Any state with a lower epoch belongs to an ended session of this client id. */
  readonly born: number;
  /**
   * The log end offset of each message shard when the session was created. The session's cursors are never below these
   * offsets. Empty for a clean session.
   */
  readonly beginnings: readonly number[];
  /** Increases with each owner of this client id. A writer with a lower epoch is fenced. */
  readonly epoch: number;
  /** The Session Expiry Interval. With 0, the session ends with its connection. */
  readonly expirySeconds: number;
  /** The interval in CONNECT, if `expirySeconds` is the server's maximum. */
  readonly requestedExpirySeconds?: number | undefined;
  /**
   * The disconnect time in Unix milliseconds. Undefined while the client is connected, and therefore also after a
   * broker crash.
   */
  readonly offlineSinceMs: number | undefined;
  readonly will: WillRecord | undefined;
  /** Wills of earlier connections that are not stored as messages yet. */
  readonly lateWills?: readonly WillRecord[] | undefined;
  /** The broker that owns the session. Undefined in single-broker operation. */
  readonly holder?: SessionHolder | undefined;
  /**
   * True if the record was written before the first CONNACK. After a crash, the client may then be unaware of the
   * session.
   */
  readonly isUntold?: true | undefined;
  /** Messages queued by another broker, until the client has received them. */
  readonly imported?: ImportedQueue | undefined;
  readonly rewind?: RewindRecord | undefined;
  readonly replaySpans?: readonly ReplaySpan[] | undefined;
  /** Where the packet ids continue if the session is restored without saved state (sessions/delivery/packet-id-allocator.ts). */
  readonly nextPacketId?: number | undefined;
}

/** The field with the owner's epoch. Only scalars follow it, so that the metadata service can filter by it. */
export const OWNER_FIELD = 'at';

const FORMAT = 2;
/** The older format, which includes the subscriptions. */
const FORMAT_WITH_SUBSCRIPTIONS = 1;

export function encodeSessionRecord(record: SessionRecord): Buffer {
  const { username, born, beginnings, epoch, expirySeconds, offlineSinceMs, will, lateWills, holder, isUntold } =
    record;
  const { imported, rewind } = record;
  return Buffer.from(
    JSON.stringify({
      v: FORMAT,
      user: username,
      released: record.isTransferable,
      login: record.loginPermissions,
      born,
      from: beginnings,
      epoch,
      expiry: expirySeconds,
      requested: record.requestedExpirySeconds,
      offlineSince: offlineSinceMs,
      will: will && encodeWill(will),
      late: lateWills?.map(encodeWill),
      imported,
      rewind: rewind && { atMs: rewind.atMs, pending: rewind.pending && Object.fromEntries(rewind.pending) },
      spans: record.replaySpans,
      packet: record.nextPacketId,
      at: holder?.broker,
      since: holder?.since,
      untold: isUntold,
    }),
  );
}

function encodeWill({ will, review, delaySeconds, username, loginPermissions, epoch, dueMs }: WillRecord): object {
  const { properties, ...message } = encodeWillMessage(will);
  const original = review?.original && encodeWillMessage(review.original);
  return {
    ...message,
    username,
    login: loginPermissions,
    epoch,
    due: dueMs,
    delay: delaySeconds,
    properties,
    allowed: review?.isAllowed,
    original: original?.payload === message.payload ? { ...original, payload: undefined } : original,
  };
}

function encodeWillMessage(will: Will): { readonly payload: string; readonly [field: string]: unknown } {
  return {
    topic: will.topicName,
    payload: will.payload.toString('base64'),
    qos: will.qos,
    retain: will.retain,
    properties: will.properties && {
      ...will.properties,
      correlationData: will.properties.correlationData?.toString('base64'),
    },
  };
}

/** The stored JSON. Every field is validated before use. */
interface WrittenSession {
  v?: unknown;
  user?: unknown;
  released?: unknown;
  login?: unknown;
  born?: unknown;
  from?: unknown;
  epoch?: unknown;
  expiry?: unknown;
  requested?: unknown;
  offlineSince?: unknown;
  subscriptions?: unknown;
  will?: unknown;
  late?: unknown;
  at?: unknown;
  since?: unknown;
  untold?: unknown;
  imported?: unknown;
  rewind?: unknown;
  spans?: unknown;
  packet?: unknown;
}

export interface WrittenRecord {
  readonly record: SessionRecord;
  /** The subscriptions in a format 1 record. Undefined if they have their own keys. */
  readonly subscriptions: readonly SubscriptionRecord[] | undefined;
}

/** Errors: CORRUPT_SESSION_RECORD, with the client id in the message. */
export function decodeSessionRecord(clientId: string, bytes: Buffer): WrittenRecord {
  try {
    const written = JSON.parse(bytes.toString('utf8')) as WrittenSession; // checked field by field below
    if (written.v !== FORMAT && written.v !== FORMAT_WITH_SUBSCRIPTIONS)
      throw new TypeError(`format ${String(written.v)} is neither ${FORMAT_WITH_SUBSCRIPTIONS} nor ${FORMAT}`);
    const epoch = wholeNumber(written.epoch, 'epoch');
    const subscriptions =
      written.v === FORMAT ? undefined : list(written.subscriptions, 'subscriptions').map(decodeSubscriptionFields);
    const record = {
      username: written.user === undefined ? undefined : text(written.user, 'user'),
      born: wholeNumber(written.born, 'born'),
      beginnings: list(written.from, 'from').map((offset) => wholeNumber(offset, 'from')),
      epoch,
      expirySeconds: wholeNumber(written.expiry, 'expiry'),
      requestedExpirySeconds: written.requested === undefined ? undefined : wholeNumber(written.requested, 'requested'),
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
      imported: written.imported === undefined ? undefined : decodeImportedQueue(written.imported),
      rewind: written.rewind === undefined ? undefined : decodeRewind(written.rewind),
      nextPacketId: wholeNumber(written.packet ?? 0, 'packet', 0xffff) || undefined,
      ...decodeLoginField(written.login),
      ...(written.released === true && { isTransferable: true as const }),
      ...(written.spans !== undefined && { replaySpans: decodeReplaySpans(written.spans) }),
    };
    return { record, subscriptions };
  } catch (cause) {
    throw new MqttError(
      'CORRUPT_SESSION_RECORD',
      `the session of client "${clientId}" cannot be read from the metadata`,
      {
        cause,
      },
    );
  }
}

const decodeLoginField = (written: unknown) =>
  written === undefined ? undefined : { loginPermissions: text(written, 'login') };

function decodeRewind(written: unknown): RewindRecord {
  const { atMs, pending } = object(written, 'rewind');
  const offsets = pending === undefined ? undefined : decodeSince(object(pending, 'pending'));
  return { atMs: wholeNumber(atMs, 'atMs'), pending: offsets };
}

/** The record fields that adoption needs for every session of a stopped broker. */
export interface OwnedRecord extends Pick<SessionRecord, 'holder' | 'born' | 'expirySeconds' | 'offlineSinceMs'> {
  /** `will` if the record has a will. Otherwise, whether the client was connected. */
  readonly client: 'will' | 'connected' | 'away';
}

/** Reads the owner from a record. Returns no owner for a corrupt record, which is reported when it is fully decoded. */
export function holderIn(bytes: Buffer): OwnedRecord {
  try {
    const written = JSON.parse(bytes.toString('latin1')) as WrittenSession; // numbers, checked below
    const { at, since, born, offlineSince, will, late } = written;
    const holder = at === undefined ? undefined : { broker: wholeNumber(at, 'at'), since: wholeNumber(since, 'since') };
    const presence = offlineSince === undefined ? 'connected' : 'away';
    const client = (will ?? late) === undefined ? presence : 'will';
    const offlineSinceMs = offlineSince === undefined ? undefined : Number(offlineSince);
    return { holder, born: wholeNumber(born, 'born'), client, expirySeconds: Number(written.expiry), offlineSinceMs };
  } catch {
    return { holder: undefined, born: 0, client: 'away', expirySeconds: 0, offlineSinceMs: undefined };
  }
}

/** Returns the owner without parsing the record, or undefined if the record does not end with it. */
export function trailingHolderIn(bytes: Buffer): SessionHolder | undefined {
  const tail = bytes.toString('latin1', Math.max(0, bytes.length - 64));
  const found = /,"at":(\d{1,15}),"since":(\d{1,15})(?:,"untold":true)?\}$/.exec(tail);
  return found ? { broker: Number(found[1]), since: Number(found[2]) } : undefined;
}

/** `sessionEpoch` is the default for older records, whose wills have no epoch. */
function decodeWill(written: unknown, sessionEpoch: number): WillRecord {
  const fields = object(written, 'will');
  const { allowed, original, payload } = fields;
  const sent = original !== undefined && { original: decodeWillMessage({ payload, ...object(original, 'original') }) };
  return {
    will: decodeWillMessage(fields),
    ...(allowed !== undefined && { review: { isAllowed: allowed === true, ...sent } }),
    username: fields['username'] === undefined ? undefined : text(fields['username'], 'username'),
    epoch: fields['epoch'] === undefined ? sessionEpoch : wholeNumber(fields['epoch'], 'epoch'),
    ...(fields['due'] !== undefined && { dueMs: wholeNumber(fields['due'], 'due') }),
    ...(fields['delay'] !== undefined && { delaySeconds: wholeNumber(fields['delay'], 'delay') }),
    ...decodeLoginField(fields['login']),
  };
}

function decodeWillMessage(fields: Readonly<Record<string, unknown>>): Will {
  const properties = fields['properties'] === undefined ? undefined : object(fields['properties'], 'properties');
  const correlationData = properties?.['correlationData'];
  return {
    topicName: text(fields['topic'], 'topic'),
    payload: Buffer.from(text(fields['payload'], 'payload'), 'base64'),
    qos: wholeNumber(fields['qos'], 'qos', 2) as QoS, // 0 to 2
    retain: fields['retain'] === true,
    properties:
      properties &&
      // encodeWill stored validated properties, and re-encoded only the binary data.
      ({
        ...properties,
        ...(correlationData === undefined
          ? {}
          : { correlationData: Buffer.from(text(correlationData, 'correlationData'), 'base64') }),
      } as Properties),
  };
}
