import { describe, expect, it } from '@jest/globals';
import { receivedFrame } from './decode-publish.js';
import { encodeConnect, writeAck } from './encode.js';
import { MqttError } from './errors.js';
import { FrameDecoder, type FrameDecoderOptions, resolveFrameDecoderOptions } from './frame-decoder.js';
import { type ConnectPacket, PacketType, type ProtocolVersion, type PublishPacket } from './packets.js';
import { encodePublish } from './publish-frame.js';
import { PacketRecorder } from './testing/packet-recorder.js';
import { rawPacket, rawProperties, varInt } from './testing/raw-packet.js';

const CONNECT: ConnectPacket = {
  protocolVersion: 5,
  clientId: 'c',
  cleanStart: true,
  keepAlive: 30,
  will: undefined,
  username: undefined,
  password: undefined,
  properties: undefined,
  bridge: false,
};

function publish(packetId: number, payload: Buffer): Buffer {
  const packet: PublishPacket = {
    topicName: `t/${packetId}`,
    payload,
    qos: 1,
    retain: false,
    dup: false,
    packetId,
    properties: undefined,
  };
  return encodePublish(packet, 5);
}

function opened(options: FrameDecoderOptions = {}, protocolVersion: ProtocolVersion = 5) {
  const recorder = new PacketRecorder();
  const decoder = new FrameDecoder(recorder, resolveFrameDecoderOptions(options));
  decoder.push(encodeConnect({ ...CONNECT, protocolVersion }));
  decoder.acceptConnect();
  recorder.packets.length = 0;
  return { recorder, decoder };
}

const codeOf = (action: () => unknown): string => {
  try {
    action();
  } catch (error) {
    if (error instanceof MqttError) return error.code;
    throw error;
  }
  return 'accepted';
};

/** Counts the bytes that Buffer.copy copies during `action`. */
function countCopiedBytes(action: () => void): number {
  const { copy } = Buffer.prototype;
  let bytes = 0;
  Buffer.prototype.copy = function (this: Buffer, ...args: Parameters<typeof copy>) {
    const copied = copy.apply(this, args);
    bytes += copied;
    return copied;
  };
  try {
    action();
  } finally {
    Buffer.prototype.copy = copy;
  }
  return bytes;
}

const names = (recorder: PacketRecorder) => recorder.packets.map(([name]) => name);

describe('FrameDecoder', () => {
  // [MQTT-4.2.0-1] [MQTT-6.0.0-2]
  // [attack 7]
  it('decodes the same packets however the bytes are split', () => {
    const stream = Buffer.concat([
      publish(1, Buffer.alloc(3, 1)),
      rawPacket(0xc0),
      publish(2, Buffer.alloc(300, 2)),
      rawPacket(0x40, [0, 9]),
      publish(3, Buffer.alloc(20_000, 3)),
      rawPacket(0xe0),
    ]);
    const whole = opened();
    whole.decoder.push(stream);
    expect(names(whole.recorder)).toEqual(['publish', 'pingreq', 'publish', 'puback', 'publish', 'disconnect']);
    for (const step of [1, 2, 3, 5, 64, 301, 4096]) {
      const { recorder, decoder } = opened();
      for (let at = 0; at < stream.length; at += step) decoder.push(Buffer.from(stream.subarray(at, at + step)));
      expect(recorder.packets).toEqual(whole.recorder.packets);
      expect(decoder.heldBytes).toBe(0);
    }
  });

  it('returns payloads as views of the chunk, or of its own buffer when a packet spans chunks', () => {
    const { recorder, decoder } = opened();
    const packet = publish(1, Buffer.from('payload'));
    decoder.push(packet);
    decoder.push(packet.subarray(0, 5));
    decoder.push(packet.subarray(5));
    const [inPlace, spanning] = recorder.packets.map(([, publish]) => publish as PublishPacket);
    packet.fill(0x21, packet.length - 7);
    expect(inPlace?.payload.toString()).toBe('!!!!!!!');
    expect(spanning?.payload.toString()).toBe('payload');
  });

  it('accepts a padded remaining length from MQTT 3.1.1 clients, and forwards the packet without the padding', () => {
    const short = rawPacket(0x30, 't', Buffer.from('hi'));
    const spare = Buffer.concat([Buffer.from('30858000', 'hex'), short.subarray(2)]);
    const stream = Buffer.concat([spare, Buffer.from('c08000c000', 'hex'), spare]);
    for (const bytes of [1, 2, 3, 99]) {
      const { recorder, decoder } = opened({}, 4);
      for (let at = 0; at < stream.length; at += bytes) decoder.push(stream.subarray(at, at + bytes));
      expect(recorder.packets.map(([kind]) => kind)).toEqual(['publish', 'pingreq', 'pingreq', 'publish']);
      const packet = recorder.packets[0]?.[1] as PublishPacket;
      expect(receivedFrame(packet, { version: 4, qos: 0, retain: false })?.head).toEqual(short);
    }
  });

  it('copies each byte a bounded number of times, however the bytes are split', () => {
    // A 1 MB CONNECT in 64-byte chunks. A decoder that concatenates on every chunk would copy 8 GB.
    const pairs = Array.from({ length: 100 }, () => [38, 'n'.repeat(5_000), 'v'.repeat(5_000)]);
    const packet = rawPacket(0x10, 'MQTT', 5, 2, [0, 0], rawProperties(...pairs.flat()), 'c');
    const recorder = new PacketRecorder();
    const decoder = new FrameDecoder(recorder, resolveFrameDecoderOptions({ packetBytesMaxBeforeConnect: 2 ** 21 }));
    const copied = countCopiedBytes(() => {
      for (let at = 0; at < packet.length; at += 64) decoder.push(packet.subarray(at, at + 64));
    });
    expect(names(recorder)).toEqual(['connect']);
    expect(copied).toBeGreaterThan(packet.length);
    expect(copied).toBeLessThan(packet.length * 3);
  });

  it('uses at most twice as much memory as the received bytes', () => {
    const { decoder } = opened({ packetBytesMax: 2 ** 28 });
    decoder.push(Buffer.from([0x30, ...varInt(2 ** 27), 0, 1, 0x74]));
    const before = process.memoryUsage().arrayBuffers;
    for (let i = 0; i < 100; i++) decoder.push(Buffer.alloc(1000));
    expect(decoder.heldBytes).toBe(100_008);
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(2 ** 22);
  });
});

describe('limits of FrameDecoder', () => {
  // [MQTT-3.2.2-15] [MQTT5 §3.2.2.3.6]
  it('rejects a packet by its fixed header, before and after CONNECT', () => {
    const recorder = new PacketRecorder();
    const decoder = new FrameDecoder(recorder, resolveFrameDecoderOptions({ packetBytesMaxBeforeConnect: 100 }));
    expect(codeOf(() => decoder.push(Buffer.from([0x10, 99])))).toBe('PACKET_TOO_LARGE');

    const { decoder: connected } = opened({ packetBytesMax: 1000 });
    expect(codeOf(() => connected.push(Buffer.from([0x30, ...varInt(998)])))).toBe('PACKET_TOO_LARGE');
    const { decoder: justEnough } = opened({ packetBytesMax: 1000 });
    expect(codeOf(() => justEnough.push(Buffer.from([0x30, ...varInt(997)])))).toBe('accepted');
  });

  // [MQTT5 §3.2.2.3.6]
  it('rejects an oversized packet even if its header arrives byte by byte', () => {
    const { decoder } = opened({ packetBytesMax: 1000 });
    const header = Buffer.from([0x30, ...varInt(100_000)]);
    for (const byte of header.subarray(0, -1)) decoder.push(Buffer.from([byte]));
    expect(codeOf(() => decoder.push(header.subarray(-1)))).toBe('PACKET_TOO_LARGE');
  });

  it('applies the small limit until CONNECT is accepted', () => {
    const recorder = new PacketRecorder();
    const decoder = new FrameDecoder(recorder, resolveFrameDecoderOptions());
    decoder.push(encodeConnect(CONNECT));
    expect(codeOf(() => decoder.push(publish(1, Buffer.alloc(70_000))))).toBe('PACKET_TOO_LARGE');
  });

  it('rejects more topic filters than the limit', () => {
    const subscribe = (count: number) =>
      rawPacket(0x82, [0, 1], 0, ...Array.from({ length: count }, () => ['t', 0]).flat());
    const unsubscribe = (count: number) => rawPacket(0xa2, [0, 1], 0, ...Array.from({ length: count }, () => 't'));
    for (const packet of [subscribe, unsubscribe]) {
      expect(codeOf(() => opened({ filterCountMax: 10 }).decoder.push(packet(10)))).toBe('accepted');
      expect(codeOf(() => opened({ filterCountMax: 10 }).decoder.push(packet(11)))).toBe('PACKET_TOO_LARGE');
    }
  });

  it('buffers less for an unauthenticated client that keeps sending while reading is paused', () => {
    const decoder = new FrameDecoder(new PacketRecorder(), resolveFrameDecoderOptions());
    decoder.push(encodeConnect(CONNECT));
    decoder.pause();
    decoder.push(Buffer.alloc(4 * 64 * 1024));
    expect(codeOf(() => decoder.push(Buffer.alloc(1)))).toBe('RECEIVE_BUFFER_FULL');
  });

  it('rejects a peer that keeps sending while reading is paused', () => {
    const { decoder } = opened({ pausedBytesMax: 1000 });
    decoder.pause();
    decoder.push(Buffer.alloc(1000));
    expect(decoder.heldBytes).toBe(1000);
    expect(codeOf(() => decoder.push(Buffer.alloc(1)))).toBe('RECEIVE_BUFFER_FULL');
    expect(decoder.state).toBe('failed');
  });

  it('counts bytes that arrive during a pause, but not the rest of the current chunk', () => {
    const { recorder, decoder } = opened({ pausedBytesMax: 1000 });
    recorder.onEach = () => decoder.pause();
    const three = Buffer.concat([1, 2, 3].map((id) => publish(id, Buffer.alloc(2000))));
    expect(decoder.push(three)).toBe('paused');
    decoder.push(Buffer.alloc(600));
    decoder.resume(); // decodes the second packet only
    expect(codeOf(() => decoder.push(Buffer.alloc(600)))).toBe('RECEIVE_BUFFER_FULL');
  });

  it('resets the count when it has read everything', () => {
    const { recorder, decoder } = opened({ pausedBytesMax: 1000 });
    for (let id = 1; id <= 3; id++) {
      decoder.pause();
      decoder.push(publish(id, Buffer.alloc(800)));
      expect(decoder.resume()).toBe('idle');
    }
    expect(recorder.packets).toHaveLength(3);
  });
});

describe('a paused FrameDecoder', () => {
  it('has decoded a packet that consists only of its fixed header', () => {
    const recorder = new PacketRecorder();
    const morePackets = () => {
      decoder.pause();
      return 0;
    };
    const decoder: FrameDecoder = new FrameDecoder(recorder, resolveFrameDecoderOptions(), {
      morePackets,
      mayReadLarge: () => true,
    });
    decoder.allow(2);
    decoder.push(encodeConnect(CONNECT));
    decoder.push(Buffer.from([0xe0]));
    decoder.allow(0);
    decoder.push(Buffer.from([0]));
    expect(recorder.packets.map(([name]) => name)).toEqual(['connect', 'disconnect']);
  });

  it('stops after the current packet and resumes where it stopped', () => {
    const { recorder, decoder } = opened();
    const stream = Buffer.concat([1, 2, 3, 4].map((id) => publish(id, Buffer.alloc(10, id))));
    recorder.onEach = () => decoder.pause();
    expect(decoder.push(stream)).toBe('paused');
    expect(decoder.push(publish(5, Buffer.alloc(10)).subarray(0, 3))).toBe('paused');
    expect(recorder.packets).toHaveLength(1);
    const seen = [];
    while (decoder.state === 'paused') {
      decoder.resume();
      seen.push(recorder.packets.length);
    }
    expect(seen).toEqual([2, 3, 4, 4]);
    decoder.push(publish(5, Buffer.alloc(10)).subarray(3));
    expect(recorder.packets.map(([, packet]) => (packet as PublishPacket).packetId)).toEqual([1, 2, 3, 4, 5]);
  });

  it('can be resumed from within a packet handler without losing order', () => {
    const { recorder, decoder } = opened();
    recorder.onEach = () => {
      decoder.pause();
      decoder.resume();
    };
    decoder.push(Buffer.concat([1, 2, 3].map((id) => publish(id, Buffer.alloc(1)))));
    expect(recorder.packets.map(([, packet]) => (packet as PublishPacket).packetId)).toEqual([1, 2, 3]);
  });

  it('is bounded by the chunks that a handler pushes again', () => {
    const { recorder, decoder } = opened();
    decoder.pause();
    for (let id = 1; id <= 3; id++) decoder.push(publish(id, Buffer.alloc(5)));
    decoder.resume();
    expect(recorder.packets).toHaveLength(3);
    expect(decoder.heldBytes).toBe(0);
  });
});

describe('after an error FrameDecoder', () => {
  // [MQTT-3.1.4-6] [MQTT-4.13.1-1]
  it('decodes nothing more', () => {
    const { recorder, decoder } = opened();
    const stream = Buffer.concat([publish(1, Buffer.alloc(1)), rawPacket(0x40, [0, 0]), publish(2, Buffer.alloc(1))]);
    expect(codeOf(() => decoder.push(stream))).toBe('PROTOCOL_ERROR');
    expect(decoder.push(publish(3, Buffer.alloc(1)))).toBe('failed');
    expect(decoder.resume()).toBe('failed');
    expect(recorder.packets).toHaveLength(1);
  });

  it('rethrows the error of a handler, and also stops decoding', () => {
    const { recorder, decoder } = opened();
    recorder.onEach = () => {
      throw new MqttError('TOPIC_ALIAS_INVALID', 'an alias that was never bound');
    };
    expect(codeOf(() => decoder.push(publish(1, Buffer.alloc(1))))).toBe('TOPIC_ALIAS_INVALID');
    expect(decoder.state).toBe('failed');
  });

  // [MQTT-3.1.2-2]
  it('reports the protocol version for the response', () => {
    const versionOf = (packet: Buffer) => {
      const decoder = new FrameDecoder(new PacketRecorder(), resolveFrameDecoderOptions());
      codeOf(() => decoder.push(packet));
      return decoder.version;
    };
    expect(versionOf(rawPacket(0x10, 'MQTT', 6, 2, [0, 0], 'c'))).toBe(5);
    expect(versionOf(rawPacket(0x10, 'MQTT', 2, 2, [0, 0], 'c'))).toBe(4);
    expect(versionOf(rawPacket(0x10, 'MQTT', 5, 3, [0, 0], 0, 'c'))).toBe(5);
    expect(versionOf(rawPacket(0x10, 'MQIsdp', 3, 3, [0, 0], 'c'))).toBe(3);
    expect(versionOf(rawPacket(0x10, 'HTTP', 5))).toBeUndefined();
  });
});

describe('writeAck', () => {
  it('writes what the decoder reads', () => {
    const { recorder, decoder } = opened();
    const bytes = Buffer.alloc(16);
    let at = 0;
    for (const type of [PacketType.puback, PacketType.pubrec, PacketType.pubrel, PacketType.pubcomp]) {
      at = writeAck(bytes, at, { type, packetId: 0x1234 });
    }
    decoder.push(bytes);
    expect(recorder.packets.map(([name, id, code]) => [name, id, code])).toEqual(
      ['puback', 'pubrec', 'pubrel', 'pubcomp'].map((name) => [name, 0x1234, 0]),
    );
  });
});
