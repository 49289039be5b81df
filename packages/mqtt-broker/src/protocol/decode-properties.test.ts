import { expect, it } from '@jest/globals';
import { decodeProperties } from './decode-properties.js';
import { PacketReader } from './packet-reader.js';
import { PacketWriter } from './packet-writer.js';
import { PropertyScope } from './property-rules.js';

const SCOPE = PropertyScope.publishFromClient;

const encode = (names: readonly string[]) =>
  Buffer.from(
    new PacketWriter()
      .begin()
      .properties({ userProperties: names.map((name) => [name, name]) }, SCOPE)
      .body(),
  );

const decode = (buffer: Buffer) =>
  decodeProperties(Object.assign(new PacketReader(), { buffer, end: buffer.length }), SCOPE, 128)?.userProperties;

it('a name is not taken for a similar one that was read before', () => {
  const names = [
    'unit',
    'unit',
    'knit',
    'unit',
    '',
    'ünit',
    'ünit',
    'Ã¼nit',
    'a'.repeat(64),
    `${'a'.repeat(63)}ä`,
    'a'.repeat(65),
  ];
  expect(decode(encode(names))).toEqual(names.map((name) => [name, name]));
});

it('a known name must end within the properties', () => {
  const bytes = encode(['unit']);
  decode(bytes);
  bytes[0] = 5;
  expect(() => decode(bytes)).toThrow('ends inside a user property name');
});
