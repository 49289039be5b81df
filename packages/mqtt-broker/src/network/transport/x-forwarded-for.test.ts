import { expect, it } from '@jest/globals';
import { TrustedAddressSet } from './trusted-address-set.js';
import { forwardedClient } from './x-forwarded-for.js';

const trusted = new TrustedAddressSet(['127.0.0.1', '10.0.0.0/8']);
const here = { address: '127.0.0.1', port: 7, scope: 'loopback' } as const;
const elsewhere = { address: '192.0.2.9', port: 7, scope: 'remote' } as const;

it.each([
  ['203.0.113.9', '203.0.113.9'],
  ['198.51.100.1, 203.0.113.9', '203.0.113.9'], // the client forged the first entry
  ['127.0.0.1, 203.0.113.9, 10.1.2.3', '203.0.113.9'], // two proxies
  ['203.0.113.9:50112', '203.0.113.9'],
  ['::ffff:203.0.113.9', '203.0.113.9'],
  ['[2001:db8::1]:50112', '2001:db8::1'],
  ['10.0.0.1', '10.0.0.1'],
])('a trusted proxy supplies the client address: %s', (header, address) => {
  expect(forwardedClient({ 'x-forwarded-for': header }, { direct: here, trusted })).toEqual({
    address,
    port: 7,
    scope: 'remote',
  });
});

it.each([
  [here, { 'x-forwarded-for': 'unknown, 10.0.0.1' }],
  [here, { 'x-forwarded-for': '' }],
  [here, { 'x-real-ip': '203.0.113.9' }],
  [here, { via: '1.1 a' }],
  [elsewhere, { 'x-forwarded-for': '203.0.113.9' }],
] as const)('a client of an untrusted proxy, or without a forwarded address, is remote: %j %j', (direct, headers) => {
  expect(forwardedClient(headers, { direct, trusted })).toEqual({
    ...direct,
    scope: 'remote',
    through: 'an HTTP proxy',
  });
});

it('a direct client keeps its own address', () => {
  expect(forwardedClient({ host: 'x' }, { direct: here, trusted })).toBe(here);
});
