// OpenSSL alone judges certificate paths: what a listener admits, reloads and reports.

import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { type AddressInfo, connect as connectTcp } from 'node:net';
import { Duplex } from 'node:stream';
import { type ConnectionOptions, connect, createServer } from 'node:tls';
import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock, systemClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { createRunningBroker } from '../../src/create-broker.js';
import { TlsCredentials } from '../../src/network/transport/tls-credentials.js';
import { toFiles } from '../support/test-certificates.js';
import { authority, bundle, certificate, type Issued, list, type Pem } from '../support/test-hierarchy.js';

const CONNECT = Buffer.from('100c00044d5154540402003c0000', 'hex');
const CONNACK = Buffer.from('20020000', 'hex');
const EXPIRED = { until: -1 };

const [root, otherRoot] = [await authority('root'), await authority('other root')];
const issuer = await authority('issuer', { by: root });
const server = await certificate('server', { by: otherRoot });
const [device, stolen] = [await certificate('device', { by: issuer }), await certificate('stolen', { by: issuer })];
const [rootList, issuerList] = [await list(root), await list(issuer)];

type Files = Partial<Record<'cert' | 'key' | 'ca' | 'crl', readonly Pem[]>>;
const chain = (leaf: Issued, ...issuers: Issued[]) => ({ cert: [leaf, ...issuers], key: [{ pem: leaf.key }] });
const WORKING = { ...chain(server), ca: [root, issuer], crl: [rootList, issuerList] };

async function login(port: number, sent: readonly Issued[], options: ConnectionOptions = {}) {
  const own = sent[0] && { cert: bundle(sent), key: sent[0].key };
  const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false, ...own, ...options });
  const closed = new Promise<undefined>((resolve) =>
    socket.on('error', () => {}).on('close', () => resolve(undefined)),
  );
  const session = new Promise<Buffer>((resolve) => socket.once('session', resolve));
  const ask = (bytes: Buffer) =>
    Promise.race([closed, new Promise<Buffer>((resolve) => socket.once('data', resolve).write(bytes))]);
  const isAdmitted = (await ask(CONNECT))?.equals(CONNACK) === true;
  return { socket, isAdmitted, closed, session, isOpen: async () => (await ask(Buffer.of(0xc0, 0))) !== undefined };
}

async function start(
  files: Files = {},
  kind: 'tls' | 'wss' = 'tls',
  clientCertificate: 'required' | 'optional' = 'required',
) {
  const paths = await toFiles({ cert: '', key: '', ca: '', crl: '' });
  const write = (given: Files) =>
    Promise.all(Object.entries(given).map(([name, parts]) => writeFile(paths[name as keyof Files], bundle(parts))));
  await write({ ...WORKING, ...files });
  const crl = files.crl?.length === 0 ? undefined : paths.crl;
  const tls = { certificates: [{ cert: paths.cert, key: paths.key }], ca: paths.ca, crl, clientCertificate };
  const warnings: unknown[] = [];
  const logger = { ...nullLogger, warn: (...line: unknown[]) => void warnings.push(line.at(-1)), child: () => logger };
  const broker = await createRunningBroker({
    storage: new MemoryShardStorage({ clock: systemClock }),
    meta: createMemoryMeta(),
    logger,
    listeners: [{ kind, host: '127.0.0.1', port: 0, tls }],
  });
  const port = broker.addresses[0]?.port ?? 0;
  return {
    port,
    tls,
    warnings,
    status: broker.files[0],
    admits: async (...sent: Issued[]) => (await login(port, sent)).isAdmitted,
    reload: (next: Files) => write(next).then(() => broker.reconfigure({ rules: [], limits: {} })),
    [Symbol.asyncDispose]: () => broker.close(),
  };
}

async function randomHierarchy(prng: Prng) {
  const dates = () => (prng.chance(0.06) ? prng.pick([EXPIRED, { from: 5 }]) : {});
  const some = <One>(all: readonly One[], share: number) => all.filter(() => prng.chance(share));
  const shuffled = <One>(all: One[]) => [...all].flatMap(() => all.splice(prng.between(0, all.length - 1), 1));
  const roots = [await authority('root'), await authority(prng.pick(['root', 'second']), dates())];
  const signers = new Map<Issued, Issued>();
  const authorities = [...roots];
  for (let count = prng.between(1, 4); count > 0; count--) {
    const by = prng.pick(authorities);
    const keyOf = prng.chance(0.5) ? prng.pick(authorities) : undefined; // reissued or cross-signed
    const options = { by, ...(keyOf && { keyOf }), ...dates(), signsLists: prng.chance(0.95) };
    const one = await authority(keyOf?.name ?? `issuer ${count}`, options);
    signers.set(one, by);
    authorities.push(one);
  }
  const clients: Issued[][] = [];
  for (const by of authorities) {
    const leaf = await certificate('device', { by, ...dates() });
    signers.set(leaf, by);
    const path = [leaf];
    for (const one of path) path.push(...authorities.filter((other) => other === signers.get(one)));
    clients.push(path, [leaf, ...shuffled(some(authorities, 0.4))]);
  }
  const crl = [await list(otherRoot, [], dates())];
  for (const by of [...some(authorities, 0.9), ...some(authorities, 0.3)]) {
    const issued = [...signers.keys()].filter((one) => signers.get(one) === by);
    crl.push(await list(by, some(issued, 0.25), { from: -2 - crl.length, ...dates(), isForCas: prng.chance(0.15) }));
  }
  return { ca: shuffled([otherRoot, ...some(roots, 0.9), ...some(authorities.slice(2), 0.6)]), crl, clients };
}

it('a new server admits exactly the clients that a plain TLS server admits', async () => {
  const verdicts = new Set<boolean>();
  for (let seed = 1; seed <= Number(process.env['SEEDS'] ?? 20); seed++) {
    const { ca, crl, clients } = await randomHierarchy(createPrng(seed));
    await using rig = await start({ ca, crl });
    const files = { cert: server.pem, key: server.key, ca: bundle(ca), crl: crl.map(({ pem }) => pem) };
    await using plain = createServer({ ...files, requestCert: true }, (socket) => socket.resume().end(CONNACK));
    await once(plain.listen(0, '127.0.0.1'), 'listening');
    for (const [client, sent] of clients.entries()) {
      const { isAdmitted } = await login((plain.address() as AddressInfo).port, sent);
      expect({ seed, client, isAdmitted: await rig.admits(...sent) }).toEqual({ seed, client, isAdmitted });
      verdicts.add(isAdmitted);
    }
  }
  expect(verdicts.size).toBe(2);
}, 180_000);

describe('a revocation', () => {
  it.each<[string, (revoking: Pem) => Promise<Files>, RegExp]>([
    ['a wrong key', async () => ({ key: [{ pem: device.key }] }), /matches no certificate/],
    ['an empty CA file', async () => ({ ca: [] }), /not a PEM file/],
    ['a missing list', async (one) => ({ crl: [one] }), /no revocation list that the CA "root"/],
    ['an expired list', async (one) => ({ crl: [await list(root, [], EXPIRED), one] }), /"root" .* expired/],
    ['a future list', async (one) => ({ crl: [await list(root, [], { from: 5 }), one] }), /not valid before/],
    ['a truncated list', async (one) => ({ crl: [one, { pem: rootList.pem.slice(0, 99) }] }), /damaged/],
    ['a leftover list', async (one) => ({ crl: [rootList, one, await list(otherRoot, [], EXPIRED)] }), /^$/],
  ])('applies beside %s', async (_what, spoil, failure) => {
    await using rig = await start();
    const [open, other, revoking] = [
      await login(rig.port, [stolen]),
      await login(rig.port, [device]),
      await list(issuer, [stolen]),
    ];
    await rig.reload({ crl: [rootList, revoking], ...(await spoil(revoking)) });
    await open.closed;
    const resumed = await login(rig.port, [stolen], { session: await open.session });
    expect([resumed.isAdmitted, await other.isOpen(), await rig.admits(device)]).toEqual([false, true, true]);
    expect(rig.status?.failure ?? '').toMatch(failure);
    await rig.reload(WORKING);
    expect(rig.status).toMatchObject({ failure: undefined, problem: undefined, expiry: undefined });
  });

  it.each([false, true])(
    'of a CA that only clients send closes resumed sessions (cross-signed roots: %s)',
    async (isCrossed) => {
      const crossed = [
        await authority('root', { by: otherRoot, keyOf: root }),
        await authority('other root', { by: root, keyOf: otherRoot }),
      ];
      await using rig = await start({ ca: [root, ...(isCrossed ? crossed : [])] });
      const first = await login(rig.port, [device, issuer]);
      const resumed = await login(rig.port, [device, issuer], { session: await first.session });
      await rig.reload({ crl: [await list(root), issuerList] });
      expect([resumed.socket.isSessionReused(), await resumed.isOpen()]).toEqual([true, true]);
      await rig.reload({ crl: [await list(root, [issuer]), issuerList] });
      await Promise.all([first.closed, resumed.closed]);
    },
  );

  it('applies to a handshake that began before it', async () => {
    await using rig = await start();
    const raw = connectTcp(rig.port, '127.0.0.1').on('error', () => {});
    const socket = new Duplex({ read: () => {}, write: (chunk, _encoding, done) => void raw.write(chunk, done) });
    const slow = login(rig.port, [stolen], { socket });
    await once(raw, 'readable');
    await rig.reload({ crl: [rootList, await list(issuer, [stolen])] });
    raw.on('data', (chunk) => socket.push(chunk)).on('close', () => socket.destroy());
    expect((await slow).isAdmitted).toBe(false);
  });

  it('that OpenSSL does not apply closes nothing', async () => {
    const reissued = await authority('issuer', { by: root, keyOf: issuer });
    const lists = [issuerList, await list(issuer, [device], { isForCas: true })];
    await using rig = await start({ ca: [root, reissued], crl: [rootList, ...lists] });
    const open = await login(rig.port, [device, issuer]);
    await rig.reload({ crl: [await list(root, [issuer]), ...lists] });
    expect(await rig.admits(device, issuer)).toBe(true);
    expect(await open.isOpen()).toBe(true);
  });
});

describe.each([true, false])('a change of the CA file (revocation lists: %s)', (hasLists) => {
  const crl = async () => (hasLists ? [rootList, issuerList, await list(otherRoot)] : []);

  it.each([[[root]], [[root, issuer]]])('closes the clients of a removed CA, and no others (%#)', async (removed) => {
    await using rig = await start({ ca: [...removed, otherRoot], crl: await crl() });
    const first = await login(rig.port, [device, issuer]);
    const resumed = await login(rig.port, [device, issuer], { session: await first.session });
    const other = await login(rig.port, [await certificate('other', { by: otherRoot })]);
    expect([resumed.socket.isSessionReused(), resumed.isAdmitted]).toEqual([true, true]);
    await rig.reload({ ca: [otherRoot] });
    await Promise.all([first.closed, resumed.closed]);
    expect(await other.isOpen()).toBe(true);
    await rig.reload({ ca: [...removed, otherRoot] });
    expect(await rig.admits(device, issuer)).toBe(true);
  });

  it('closes nothing if a CA is renewed with its key, or another is added or removed', async () => {
    await using rig = await start({ ca: [root], crl: await crl() });
    const open = await login(rig.port, [device, issuer]);
    const renewed = await authority('root', { keyOf: root });
    for (const ca of [[renewed, otherRoot], [renewed]]) await rig.reload({ ca });
    expect(await open.isOpen()).toBe(true);
  });
});

it('roots that have signed each other do not hang the server', async () => {
  const crossed = [
    await authority('root', { by: otherRoot, keyOf: root }),
    await authority('other root', { by: root, keyOf: otherRoot }),
  ];
  await using rig = await start({ ca: [...crossed, root, otherRoot] }, 'tls', 'optional');
  await rig.admits(device, issuer);
  expect(await rig.admits()).toBe(true);
});

describe.each([
  ['tls', 'required'],
  ['tls', 'optional'],
  ['wss', 'required'],
] as const)('a lockout on %s, with certificates %s,', (kind, mode) => {
  it('is raised only by a valid certificate of a known CA, and ends with the first success', async () => {
    const crl = [await list(issuer, [stolen]), await list(otherRoot)];
    await using rig = await start({ ca: [root, issuer, otherRoot], crl }, kind, mode);
    const forged = await certificate('device', { by: await authority('issuer') });
    for (const sent of [[], [forged], [stolen], [await certificate('old', { by: issuer, ...EXPIRED })]])
      await rig.admits(...sent);
    expect(rig.status?.problem).toBeUndefined();
    await rig.admits(device);
    expect(rig.status?.problem).toMatch('UNABLE_TO_GET_CRL');
    for (const one of [server, device]) await rig.admits(one);
    expect(rig.status?.problem).toBeUndefined();
  });

  it('is raised after a reload by a certificate that was admitted before', async () => {
    await using rig = await start({}, kind, mode);
    await rig.admits(device);
    await rig.reload({ ca: [otherRoot] });
    await rig.admits(stolen);
    expect(rig.status?.problem).toBeUndefined();
    await rig.admits(device);
    expect(rig.status?.problem).toMatch(/OpenSSL refused a known client with UNABLE_TO/);
    await rig.reload(WORKING);
    expect(rig.status?.problem).toBeUndefined();
  });
});

const [first, second] = [await authority('first', { by: otherRoot }), await authority('second', { by: otherRoot })];
const [old, ofFirst, ofSecond] = [
  await certificate('a', { by: first }),
  await certificate('b', { by: first }),
  await certificate('c', { by: second }),
];
const lapsed = await authority('first', { by: otherRoot, keyOf: first, ...EXPIRED });

it.each<[string, Files, Files, RegExp]>([
  ['without its issuer is refused', chain(old, first), chain(ofFirst), /lacks its issuer "first".*restart/],
  ['with the previous issuer is refused', chain(old, first), chain(ofSecond, first), /no valid one.*restart/],
  ['with an expired issuer is refused', chain(old, first), chain(ofFirst, lapsed), /no valid one.*restart/],
  ['with the same defect applies', chain(old, lapsed), chain(ofFirst, lapsed), /^applied.*no valid one/],
  [
    'of an expired certificate applies',
    chain(await certificate('d', { by: first, ...EXPIRED }), first),
    chain(ofFirst),
    /^applied.*shorter/,
  ],
  ['by another CA applies', chain(old, first), chain(ofSecond), /^applied.*shorter.*add the issuer/],
  ['without its root applies', chain(server, otherRoot), chain(server), /^applied.*shorter/],
  ['whose issuer is in ca applies', chain(stolen, issuer), chain(device), /^applied.*shorter/],
])('a renewal %s', async (_what, before, after, outcome) => {
  await using rig = await start(before);
  rig.warnings.length = 0;
  await rig.reload(after);
  expect(rig.status?.failure ?? rig.status?.problem ?? `applied: ${rig.warnings}`).toMatch(outcome);
  await using restarted = await start(after);
  expect(restarted.status?.problem).toBeUndefined();
});

it('a list is announced only once it is overdue, and a kept one that expires is a problem', async () => {
  await using rig = await start({ crl: [rootList, await list(issuer, [], { from: -60, until: 12 })] });
  const clock = new ManualClock({ wallTimeMs: Date.now() });
  const credentials = await TlsCredentials.load(rig.tls, { clock, logger: nullLogger });
  const afterHours = async (hours: number) => {
    await clock.advance(hours * 3_600_000);
    await credentials.reload();
    return [credentials.expiry, credentials.problem];
  };
  expect(await afterHours(0)).toEqual([undefined, undefined]);
  await rig.reload({ crl: [rootList] });
  expect(await afterHours(5)).toEqual([expect.stringContaining('expires on'), undefined]);
  expect(await afterHours(8)).toEqual(Array(2).fill(expect.stringContaining('expired on')));
});

it('an expired root is announced only if a client needs it', async () => {
  const retired = await authority('retired', EXPIRED);
  await using rig = await start({
    ca: [root, issuer, retired],
    crl: [...WORKING.crl, await list(retired, [], EXPIRED)],
  });
  await rig.admits(device);
  expect(rig.status).toMatchObject({ problem: undefined, expiry: undefined });
  await rig.admits(await certificate('late', { by: retired }));
  expect(rig.status?.expiry).toMatch('a client needs has expired');
});

it('a list is kept if the other lists of its CA cannot replace it', async () => {
  const ofCas = await list(issuer, [], { isForCas: true });
  await using rig = await start({ crl: [rootList, issuerList, ofCas] });
  await rig.reload({ crl: [rootList, ofCas] });
  expect([await rig.admits(device), rig.status?.failure]).toEqual([true, expect.stringContaining('one of the lists')]);
  await rig.reload({ crl: [rootList, await list(issuer, [device])] });
  expect([await rig.admits(device), rig.status?.failure]).toEqual([false, undefined]);
});

describe('the list of a CA that only clients send', () => {
  it.each([EXPIRED, { from: 5 }])('is not replaced by an invalid one (%j)', async (dates) => {
    await using rig = await start({ ca: [root] });
    await rig.reload({ crl: [rootList, await list(issuer, [], dates)] });
    expect([await rig.admits(device, issuer), rig.status?.failure]).toEqual([
      true,
      expect.stringContaining('"issuer"'),
    ]);
    await rig.reload({ crl: [rootList] });
    expect(rig.status?.failure).toBeUndefined();
  });

  it.each(['', 'Not Found'])('is kept if the file has no list at all (%j)', async (pem) => {
    await using rig = await start({ ca: [root] });
    await rig.reload({ crl: [{ pem }] });
    expect([await rig.admits(device, issuer), rig.status?.failure]).toEqual([true, expect.any(String)]);
  });

  it('is announced once its expiry refuses a client', async () => {
    await using rig = await start({ ca: [root], crl: [rootList, await list(issuer, [], EXPIRED)] });
    const namesake = await authority('issuer');
    await rig.admits(await certificate('device', { by: namesake }), namesake);
    expect(rig.status?.expiry).toBeUndefined();
    await rig.admits(device, issuer);
    expect(rig.status?.expiry).toMatch('CRL_HAS_EXPIRED');
  });
});
