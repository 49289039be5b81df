import { expect, it } from '@jest/globals';
import fc from 'fast-check';
import { partsOfPem, pemOfDer } from './pem-validity.js';

const pemOf = (der: Buffer, label: string) =>
  Buffer.from(`-----BEGIN ${label}-----\n${der.toString('base64')}\n-----END ${label}-----\n`);

/** Encodes a DER value with its length. */
const der = (tag: number, ...content: Buffer[]): Buffer => {
  const bytes = Buffer.concat(content);
  const length = bytes.length < 128 ? [bytes.length] : [0x82, bytes.length >> 8, bytes.length & 0xff];
  return Buffer.concat([Buffer.from([tag, ...length]), bytes]);
};

const name = der(0x30, der(0x31, der(0x30, der(6, Buffer.from([85, 4, 3])), der(12, Buffer.from('CA of devices')))));
const algorithm = der(0x30);

it.each([
  ['2049 in two digits', der(0x17, Buffer.from('491231235959Z')), '2049-12-31T23:59:59.000Z'],
  ['2050 in four digits', der(0x18, Buffer.from('20500101000000Z')), '2050-01-01T00:00:00.000Z'],
])('A revocation list is valid until %s', (_name, until, expected) => {
  const list = der(
    0x30,
    der(0x30, der(2, Buffer.from([1])), algorithm, name, der(0x17, Buffer.from('260101000000Z')), until),
  );
  const [part] = partsOfPem(pemOf(list, 'X509 CRL'));
  expect(part).toMatchObject({ kind: 'revocation list', name: 'CA of devices', fromMs: Date.UTC(2026, 0) });
  expect(new Date(part?.untilMs ?? 0).toISOString()).toBe(expected);
  const [fromDer] = partsOfPem(pemOfDer(list) ?? Buffer.alloc(0));
  expect({ ...fromDer, pem: '' }).toEqual({ ...part, pem: '' });
});

it('Bytes that are neither a certificate nor a list are skipped, whatever lengths they declare', () => {
  const nested = fc.uint8Array({ maxLength: 80 }).map((bytes) => der(0x30, der(0x30, Buffer.from(bytes))));
  fc.assert(
    fc.property(nested, fc.constantFrom('X509 CRL', 'CERTIFICATE'), (bytes, label) => {
      for (const { fromMs } of partsOfPem(pemOf(bytes, label))) expect(fromMs).not.toBeNaN();
    }),
    { seed: 1, numRuns: 2000 },
  );
});
