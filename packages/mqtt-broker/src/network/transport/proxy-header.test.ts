import { describe, expect, it } from '@jest/globals';
import { parseProxyHeader } from '@robustmq/stdx/proxy-header';
import fc from 'fast-check';
import { proxiedPeer } from './socket-acceptor.js';
import { TrustedAddressSet } from './trusted-address-set.js';

const signature = Buffer.from('\r\n\r\n\0\r\nQUIT\n', 'latin1');

function binary(fields: { command?: number; family: number; addresses: Buffer; tail?: Buffer; declared?: number }) {
  const { command = 0x21, family, addresses, tail = Buffer.alloc(0) } = fields;
  const declared = fields.declared ?? addresses.length + tail.length;
  const fixed = Buffer.from([command, family, declared >> 8, declared & 0xff]);
  return Buffer.concat([signature, fixed, addresses, tail]);
}

const v4 = Buffer.from('c0000207c6336401dc04075b', 'hex'); // 192.0.2.7 to 198.51.100.1, 56324 to 1883
const v6 = Buffer.concat([
  Buffer.from('20010db8000000000000000000000001', 'hex'),
  Buffer.from('20010db8000000000000000000000002', 'hex'),
  Buffer.from('dc04075b', 'hex'),
]);
const mapped = Buffer.from(`${'00000000000000000000ffffc0000207'.repeat(2)}dc04075b`, 'hex');

describe('Version 1', () => {
  // The examples of proxy-protocol.txt §2.1, and the longest line it allows.
  it.each([
    ['PROXY TCP4 255.255.255.255 255.255.255.255 65535 65535\r\n', { address: '255.255.255.255', port: 65_535 }],
    ['PROXY TCP4 192.168.0.1 192.168.0.11 56324 443\r\n', { address: '192.168.0.1', port: 56_324 }],
    [
      'PROXY TCP6 ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff 65535 65535\r\n',
      { address: 'ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff', port: 65_535 },
    ],
    ['PROXY TCP6 ::ffff:192.0.2.7 ::ffff:192.0.2.9 56324 443\r\n', { address: '192.0.2.7', port: 56_324 }],
    ['PROXY UNKNOWN\r\n', 'unknown'],
    [
      'PROXY UNKNOWN ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff 65535 65535\r\n',
      'unknown',
    ],
  ])('reads %j', (line, source) => {
    const bytes = Buffer.from(`${line}rest`);
    expect(parseProxyHeader(bytes)).toEqual({ kind: 'header', length: line.length, source });
    for (let end = 0; end < line.length; end++) {
      expect(parseProxyHeader(bytes.subarray(0, end)).kind).toBe('incomplete');
    }
  });

  it.each([
    'PROXY TCP4 192.168.0.1 192.168.0.11 56324\r\n',
    'PROXY TCP4 192.168.0.1 192.168.0.11 56324 443 7\r\n',
    'PROXY TCP4 192.168.0.1 192.168.0.11 65536 443\r\n',
    'PROXY TCP4 192.168.0.1 192.168.0.11 0x10 443\r\n',
    'PROXY TCP4 192.168.0.01 192.168.0.11 56324 443\r\n',
    'PROXY TCP4 ::1 ::1 56324 443\r\n',
    'PROXY TCP6 127.0.0.1 127.0.0.1 56324 443\r\n',
    'PROXY  TCP4 192.168.0.1 192.168.0.11 56324 443\r\n',
    'PROXY UDP4 192.168.0.1 192.168.0.11 56324 443\r\n',
    'proxy TCP4 192.168.0.1 192.168.0.11 56324 443\r\n',
    `PROXY UNKNOWN ${'x'.repeat(120)}\r\n`,
    'GET / HTTP/1.1\r\n',
    '\r\n\r\n\0\r\nQUIZ',
  ])('rejects %j', (line) => {
    expect(parseProxyHeader(Buffer.from(line, 'latin1')).kind).toBe('malformed');
  });
});

describe('Version 2', () => {
  it.each([
    ['IPv4', binary({ family: 0x11, addresses: v4 }), { address: '192.0.2.7', port: 56_324 }],
    ['IPv6', binary({ family: 0x21, addresses: v6 }), { address: '2001:db8::1', port: 56_324 }],
    [
      'IPv4 in IPv6, as HAProxy sends it that listens for both',
      binary({ family: 0x21, addresses: mapped }),
      { address: '192.0.2.7', port: 56_324 },
    ],
    [
      'a TLS connection without a certificate',
      binary({ family: 0x11, addresses: v4, tail: Buffer.from('20000a0100000000220002adad', 'hex') }),
      { address: '192.0.2.7', port: 56_324 },
    ],
    ['LOCAL', binary({ command: 0x20, family: 0, addresses: Buffer.alloc(0) }), 'local'],
    ['LOCAL with addresses', binary({ command: 0x20, family: 0x11, addresses: v4 }), 'local'],
    ['no family', binary({ family: 0, addresses: Buffer.alloc(0) }), 'unknown'],
    ['datagrams', binary({ family: 0x12, addresses: v4 }), 'unknown'],
    ['Unix sockets', binary({ family: 0x31, addresses: Buffer.alloc(216) }), 'unknown'],
    [
      'the certificate of a client',
      binary({ family: 0x11, addresses: v4, tail: Buffer.alloc(5000, 1) }),
      { address: '192.0.2.7', port: 56_324 },
    ],
  ])('reads %s', (_name, bytes, source) => {
    const read = Buffer.concat([bytes, Buffer.from('rest')]);
    expect(parseProxyHeader(read)).toEqual({ kind: 'header', length: bytes.length, source });
    for (let end = 0; end < bytes.length; end++) {
      expect(parseProxyHeader(read.subarray(0, end)).kind).toBe('incomplete');
    }
  });

  it.each([
    ['another version', binary({ command: 0x31, family: 0x11, addresses: v4 })],
    ['another command', binary({ command: 0x22, family: 0x11, addresses: v4 })],
    ['another family', binary({ family: 0x41, addresses: v4 })],
    ['another transport', binary({ family: 0x13, addresses: v4 })],
    ['fewer bytes than addresses', binary({ family: 0x21, addresses: v4 })],
    ['more bytes than we wait for', binary({ family: 0x11, addresses: v4, declared: 0xffff })],
  ])('rejects %s', (_name, bytes) => {
    expect(parseProxyHeader(bytes).kind).toBe('malformed');
  });
});

describe('The common name of a client certificate', () => {
  const value = (type: number, content: Buffer) =>
    Buffer.concat([Buffer.from([type, content.length >> 8, content.length & 0xff]), content]);
  const name = value(0x22, Buffer.from('pump-7'));
  /** Builds a TLS TLV as HAProxy does: flags, verification result, TLS version and name. */
  const tls = (flags: number, result: number, ...values: Buffer[]) =>
    value(0x20, Buffer.concat([Buffer.from([flags, 0, 0, 0, result]), value(0x21, Buffer.from('TLSv1.3')), ...values]));

  it.each([
    ['of a certificate that was verified', [tls(7, 0, name)], 'pump-7'],
    ['in a resumed session, behind another value', [value(4, Buffer.alloc(3)), tls(5, 0, name)], 'pump-7'],
    ['of a certificate that was not verified', [tls(7, 18, name)], undefined],
    ['without a certificate', [tls(1, 0, name)], undefined],
    ['that is not there', [tls(7, 0)], undefined],
    ['that is empty', [tls(7, 0, value(0x22, Buffer.alloc(0)))], undefined],
    ['that is no UTF-8', [tls(7, 0, value(0x22, Buffer.from([0xff])))], undefined],
    ['that is cut', [tls(7, 0, name.subarray(0, -1))], undefined],
    ['outside the description of the TLS connection', [name], undefined],
  ])('%s', (_name, tail, commonName) => {
    const bytes = binary({ family: 0x11, addresses: v4, tail: Buffer.concat(tail) });
    expect(parseProxyHeader(bytes)).toMatchObject({ kind: 'header', commonName });
  });
});

it('never throws, and never consumes more bytes than are available', () => {
  const start = fc.constantFrom(Buffer.alloc(0), signature, Buffer.from('PROXY '), Buffer.from('PROXY TCP4 '));
  fc.assert(
    fc.property(start, fc.uint8Array({ maxLength: 300 }), (head, tail) => {
      const bytes = Buffer.concat([head, tail]);
      const header = parseProxyHeader(bytes);
      if (header.kind === 'header') expect(header.length).toBeLessThanOrEqual(bytes.length);
    }),
  );
});

it('TrustedAddressSet matches networks and IPv4-mapped IPv6 addresses', () => {
  const trusted = new TrustedAddressSet(['10.0.0.0/8', '192.0.2.7', '2001:db8::/32']);
  for (const address of ['10.255.0.1', '192.0.2.7', '::ffff:10.1.1.1', '2001:db8:1::1']) {
    expect(trusted.has(address)).toBe(true);
  }
  for (const address of ['11.0.0.1', '192.0.2.8', '::ffff:11.1.1.1', '2001:db9::1', '', 'memory']) {
    expect(trusted.has(address)).toBe(false);
  }
});

it('A client is local only if the proxy is local and reports a local address', () => {
  const near = { address: '127.0.0.1', port: 1, scope: 'loopback' } as const;
  const far = { address: '10.0.0.1', port: 1, scope: 'remote' } as const;
  const [local, remote] = ['127.0.0.1', '192.0.2.7'].map((address) => ({ address, port: 7 }));
  for (const [proxy, source, scope] of [
    [near, local, 'loopback'],
    [near, remote, 'remote'],
    [far, local, 'remote'],
    [far, remote, 'remote'],
    [near, 'local', 'loopback'],
    [far, 'local', 'remote'],
    [near, 'unknown', 'remote'],
  ] as const) {
    expect(proxiedPeer(proxy, source ?? 'unknown').scope).toBe(scope);
  }
});
