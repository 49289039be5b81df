// Encodes and decodes the storage format of a message, which is the payload of one record.
//
//   byte 0       layout, 1
//   byte 1       QoS 03, retain 04, expires 08, from a QoS 2 packet 10, properties 20, user name 40, login 80
//   8 bytes      published at, milliseconds since 1970
//   8 bytes      expires at, milliseconds since 1970        only when 08
//   2 + 8 bytes  packet id and session epoch                only when 10
//   2 + n bytes  topic name
//   2 + n bytes  client id of the publisher
//   2 + n bytes  user name of the publisher                 only when 40
//   2 + n bytes  permissions of the publisher's login       only when 80; in delayed messages only
//   v + n bytes  properties, encoded as in PUBLISH (§2.2.2)  only when 20; message properties only
//   the rest     payload
//
// Numbers are big-endian. The header is self-describing, so a reader can get the topic, times and QoS without decoding
// the properties or payload. Storage checksums each record, so this format has no checksum.
//
// The packet id and epoch of a QoS 2 packet are stored in the same record as its message. As soon as the message is
// stored, the broker can therefore detect a resend. Exactly-once delivery requires this.

import { assert } from '@robustmq/stdx/assert';
import { readU64, writeU64 } from '@robustmq/stdx/u64';
import { decodeProperties } from '../../protocol/decode-properties.js';
import { utf8Bytes, writeUtf8 } from '../../protocol/encode-utf8.js';
import { MqttError } from '../../protocol/errors.js';
import type { Message } from '../../protocol/message.js';
import { PacketReader } from '../../protocol/packet-reader.js';
import { PacketWriter, TEXT_BYTES_MAX, writeMessageProperties } from '../../protocol/packet-writer.js';
import type { MessageProperties, PacketId, QoS } from '../../protocol/packets.js';
import { PropertyScope } from '../../protocol/property-rules.js';
import { mayMatchBytes } from '../../protocol/topic-filter.js';

/** Identifies the packet and session from which a QoS 2 message came. */
export interface PacketOrigin {
  readonly packetId: PacketId;
  readonly sessionEpoch: number;
}

const LAYOUT = 1;
const Flag = {
  qos: 0x03,
  retain: 0x04,
  expires: 0x08,
  origin: 0x10,
  properties: 0x20,
  publisherName: 0x40,
  login: 0x80,
} as const;
assert(Object.values(Flag).reduce((sum, bits) => sum + bits, 0) === 0xff, 'flags must not share bits');

const propertyWriter = new PacketWriter();

export function encodeStoredMessage(message: Message, origin?: PacketOrigin): Buffer {
  const { topicName, publisherId, publisherName, loginPermissions: login, payload, properties, expiresAtMs } = message;
  const encoded = properties === undefined ? undefined : encodeProperties(properties);
  const topicBytes = utf8Bytes(topicName);
  const publisherBytes = utf8Bytes(publisherId);
  const nameBytes = publisherName === undefined ? 0 : utf8Bytes(publisherName);
  assert(
    topicBytes <= TEXT_BYTES_MAX && publisherBytes <= TEXT_BYTES_MAX && nameBytes <= TEXT_BYTES_MAX,
    'names must fit a two-byte length',
  );
  const headBytes = 10 + (expiresAtMs === undefined ? 0 : 8) + (origin === undefined ? 0 : 10);
  const namesBytes = 4 + topicBytes + publisherBytes + (publisherName === undefined ? 0 : 2 + nameBytes);
  const loginBytes = login === undefined ? 0 : 2 + utf8Bytes(login);
  const total = headBytes + namesBytes + loginBytes + (encoded?.length ?? 0) + payload.length;

  const bytes = Buffer.allocUnsafe(total);
  bytes[0] = LAYOUT;
  bytes[1] =
    message.qos |
    (message.retain ? Flag.retain : 0) |
    (expiresAtMs === undefined ? 0 : Flag.expires) |
    (origin === undefined ? 0 : Flag.origin) |
    (encoded === undefined ? 0 : Flag.properties) |
    (publisherName === undefined ? 0 : Flag.publisherName) |
    (login === undefined ? 0 : Flag.login);
  let at = writeU64(bytes, message.publishedAtMs, 2);
  if (expiresAtMs !== undefined) at = writeU64(bytes, expiresAtMs, at);
  if (origin !== undefined) {
    at = bytes.writeUInt16BE(origin.packetId, at);
    at = writeU64(bytes, origin.sessionEpoch, at);
  }
  at = bytes.writeUInt16BE(topicBytes, at);
  at = writeUtf8(bytes, at, { text: topicName, bytes: topicBytes });
  at = bytes.writeUInt16BE(publisherBytes, at);
  at = writeUtf8(bytes, at, { text: publisherId, bytes: publisherBytes });
  if (publisherName !== undefined) {
    at = bytes.writeUInt16BE(nameBytes, at);
    at = writeUtf8(bytes, at, { text: publisherName, bytes: nameBytes });
  }
  if (login !== undefined) {
    at = bytes.writeUInt16BE(loginBytes - 2, at);
    at = writeUtf8(bytes, at, { text: login, bytes: loginBytes - 2 });
  }
  if (encoded !== undefined) {
    bytes.set(encoded, at);
    at += encoded.length;
  }
  assert(at + payload.length === total, 'the encoded size must match');
  bytes.set(payload, at);
  return bytes;
}

/**
 * A lazily decoded view of a stored record. The payload is not copied. Throws MqttError CORRUPT_STORED_MESSAGE if the
 * bytes are not a valid message.
 */
export class StoredMessage implements Message {
  readonly #bytes: Buffer;
  readonly #flags: number;
  readonly #topicAt: number;
  readonly #publisherAt: number;
  readonly #nameAt: number;
  readonly #propertiesAt: number;
  #topicName: string | undefined;
  #body: { readonly properties: MessageProperties | undefined; readonly payload: Buffer } | undefined;

  constructor(bytes: Buffer) {
    if (bytes.length < 14 || bytes[0] !== LAYOUT) throw corrupt(`layout ${bytes[0] ?? 'missing'}`);
    const flags = bytes[1] as number; // at least 14 bytes
    if ((flags & Flag.qos) === 3) throw corrupt(`flags ${flags}`);
    this.#bytes = bytes;
    this.#flags = flags;
    this.#topicAt = topicAtOf(flags);
    this.#publisherAt = afterText(bytes, this.#topicAt);
    this.#nameAt = afterText(bytes, this.#publisherAt);
    this.#propertiesAt = this.#has(Flag.login) ? afterText(bytes, this.#loginAt) : this.#loginAt;
    assert(this.#propertiesAt <= bytes.length, 'names must be within the record');
  }

  get qos(): QoS {
    return (this.#flags & Flag.qos) as QoS; // 3 was rejected
  }

  get retain(): boolean {
    return this.#has(Flag.retain);
  }

  get publishedAtMs(): number {
    return readU64(this.#bytes, 2);
  }

  get expiresAtMs(): number | undefined {
    return this.#has(Flag.expires) ? readU64(this.#bytes, 10) : undefined;
  }

  /** The QoS 2 packet that carried the message, if any. */
  get origin(): PacketOrigin | undefined {
    if (!this.#has(Flag.origin)) return undefined;
    const at = this.#topicAt - 10;
    return { packetId: this.#bytes.readUInt16BE(at), sessionEpoch: readU64(this.#bytes, at + 2) };
  }

  get topicName(): string {
    this.#topicName ??= readText(this.#bytes, this.#topicAt);
    return this.#topicName;
  }

  get publisherId(): string {
    return readText(this.#bytes, this.#publisherAt);
  }

  get publisherName(): string | undefined {
    return this.#has(Flag.publisherName) ? readText(this.#bytes, this.#nameAt) : undefined;
  }

  /** @internal */
  get loginPermissions(): string | undefined {
    return this.#has(Flag.login) ? readText(this.#bytes, this.#loginAt) : undefined;
  }

  get #loginAt(): number {
    return this.#has(Flag.publisherName) ? afterText(this.#bytes, this.#nameAt) : this.#nameAt;
  }

  get properties(): MessageProperties | undefined {
    return this.#decodeBody().properties;
  }

  get payload(): Buffer {
    return this.#decodeBody().payload;
  }

  /** The encoded record, which can be stored again without re-encoding. */
  get bytes(): Buffer {
    return this.#bytes;
  }

  get topicStart(): number {
    return this.#topicAt + 2;
  }

  get topicEnd(): number {
    return this.#publisherAt;
  }

  /** -1 if the message has properties, whose length is unknown until they are decoded. */
  get payloadStart(): number {
    return this.#has(Flag.properties) ? -1 : this.#propertiesAt;
  }

  #has(flag: number): boolean {
    return (this.#flags & flag) !== 0;
  }

  #decodeBody() {
    this.#body ??= decodeBody(this.#bytes, this.#propertiesAt, this.#has(Flag.properties) ? 'properties' : 'payload');
    return this.#body;
  }
}

/** Returns false only if no filter matches the record's topic. Without a readable topic, decoding must report it. */
export function mayMatchRecord(filters: readonly string[], bytes: Buffer): boolean {
  const at = topicAtOf(bytes[1] ?? 0);
  const end = at + 2 + textBytesAt(bytes, at);
  if (bytes[0] !== LAYOUT || end > bytes.length) return true;
  for (const filter of filters) if (mayMatchBytes(filter, bytes, at + 2, end)) return true;
  return false;
}

const topicAtOf = (flags: number): number => 10 + (flags & Flag.expires ? 8 : 0) + (flags & Flag.origin ? 10 : 0);

/** V8 does not inline readUInt16BE(). */
const textBytesAt = (bytes: Buffer, at: number): number => ((bytes[at] ?? 0) << 8) | (bytes[at + 1] ?? 0);

/** Returns a view that is valid until the next call. */
function encodeProperties(properties: MessageProperties): Buffer {
  const lengthAt = propertyWriter.begin().openProperties();
  writeMessageProperties(propertyWriter, properties);
  propertyWriter.closeProperties(lengthAt);
  return propertyWriter.body();
}

function decodeBody(bytes: Buffer, at: number, first: 'properties' | 'payload') {
  if (first === 'payload') return { properties: undefined, payload: bytes.subarray(at) };
  const reader = new PacketReader();
  reader.buffer = bytes;
  reader.at = at;
  reader.end = bytes.length;
  try {
    const properties = decodeProperties(reader, PropertyScope.message, Number.POSITIVE_INFINITY);
    return { properties, payload: reader.rest() };
  } catch (cause) {
    throw new MqttError('CORRUPT_STORED_MESSAGE', 'the properties of a stored message cannot be read', { cause });
  }
}

function afterText(bytes: Buffer, at: number): number {
  if (at + 2 > bytes.length) throw corrupt('it ends inside a length');
  const end = at + 2 + textBytesAt(bytes, at);
  if (end > bytes.length) throw corrupt('it ends inside a name');
  return end;
}

function readText(bytes: Buffer, at: number): string {
  return bytes.toString('utf8', at + 2, at + 2 + bytes.readUInt16BE(at));
}

function corrupt(why: string): MqttError {
  return new MqttError('CORRUPT_STORED_MESSAGE', `the bytes are not a stored message: ${why}`);
}
