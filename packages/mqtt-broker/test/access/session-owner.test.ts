// `auth.sessionTakeover`: a user's session reserves its client id.

import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { Acl } from '../../src/access/acl.js';
import { parseConfiguredRule } from '../../src/access/acl-rule.js';
import { PolicyPermissions } from '../../src/access/policy-permissions.js';
import type { Authenticator } from '../../src/index.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { TestBroker } from '../../src/testing/test-broker.js';
import { Cluster, type Life } from '../support/cluster-fixture.js';

const REFUSED = { reasonCode: ReasonCode.clientIdentifierNotValid };
const OTHERS = ['guest', undefined].flatMap((username) =>
  [true, false].map((cleanStart) => ({ clientId: 'billing', username, cleanStart })),
);
const RULES = ['allow all user="" meters/#', 'allow all user=backend meters/#', 'allow all user=guest guests/#'];
const MESSAGE = { topicName: 'meters/1', payload: Buffer.from('7'), qos: 1 } as const;

describe('On one broker', () => {
  const anyName: Authenticator = { authenticate: ({ username }) => ({ kind: 'accepted', username }) };
  const start = (sessionTakeover?: 'same-user') =>
    TestBroker.start({ auth: { sessionTakeover }, hooks: { authenticators: [anyName] } });
  const owner = {
    clientId: 'billing',
    username: 'backend',
    cleanStart: false,
    properties: { sessionExpiryInterval: 600 },
  };

  async function expectRefusals(test: TestBroker): Promise<void> {
    for (const other of OTHERS) expect(await test.open().connect(other)).toMatchObject(REFUSED);
  }

  it('a stored session keeps its queue, also after a crash, and releases its id when it expires', async () => {
    await using test = await start('same-user');
    await (await test.connect(owner)).subscribe('meters/#', { qos: 1 });
    await test.restart();
    await test.broker.publish(MESSAGE);
    await expectRefusals(test);
    await test.kill();
    await expectRefusals(test);
    const back = await test.connect(owner);
    expect(await back.receive('publish')).toMatchObject({ topicName: 'meters/1' });
    back.link.cut();
    await test.idle();
    await test.advance('500s');
    await expectRefusals(test);
    await test.advance('110s');
    expect((await test.connect({ ...owner, username: 'guest' })).connack.sessionPresent).toBe(false);
  });

  it('only its own user displaces a clean client', async () => {
    await using test = await start('same-user');
    const first = await test.connect({ clientId: 'billing', username: 'backend' });
    await expectRefusals(test);
    expect([first.isOpen, first.pending]).toEqual([true, []]);
    await test.connect(owner);
    expect(await first.receive('disconnect')).toMatchObject({ reasonCode: ReasonCode.sessionTakenOver });
  });

  it('the first user that resumes an anonymous session becomes its owner', async () => {
    await using test = await start('same-user');
    await test.connect({ ...owner, username: undefined });
    expect((await test.connect(owner)).connack.sessionPresent).toBe(true);
    await test.kill();
    await expectRefusals(test);
  });

  it.each(['meters/#', '#'])('an anonymous session on %s is only for users who may read as much', async (filter) => {
    await using test = await TestBroker.start({
      auth: { sessionTakeover: 'same-user', acl: { rules: RULES } },
      hooks: { authenticators: [anyName] },
    });
    await (await test.connect({ ...owner, username: undefined })).subscribe(filter, { qos: 1 });
    await test.restart();
    await test.broker.publish(MESSAGE);
    for (const guest of OTHERS.slice(0, 2)) expect(await test.open().connect(guest)).toMatchObject(REFUSED);
    expect(await (await test.connect(owner)).receive('publish')).toMatchObject({ topicName: 'meters/1' });
  });

  it('an assigned id is refused to other users, and an anonymous client cannot keep it from its user', async () => {
    const auth = { sessionTakeover: 'same-user', clientIds: { guest: 'billing' } } as const;
    await using test = await TestBroker.start({
      auth: { ...auth, acl: { rules: RULES } },
      hooks: { authenticators: [anyName] },
    });
    expect(await test.open().connect(owner)).toMatchObject(REFUSED);
    await (await test.connect({ ...owner, username: undefined })).subscribe('meters/#', { qos: 1 });
    expect((await test.connect({ ...owner, username: 'guest' })).isOpen).toBe(true);
  });

  it('another user replaces the session by default', async () => {
    await using test = await start();
    await test.connect(owner);
    expect((await test.connect({ ...owner, username: 'guest' })).connack.sessionPresent).toBe(false);
  });
});

describe('In a cluster', () => {
  const owner = { clientId: 'billing', username: 'backend', cleanStart: false, expirySeconds: 600 };
  let cluster: Cluster;
  afterEach(() => cluster.close());

  async function start(first: Cluster['sessionTakeover'], second: Cluster['sessionTakeover']): Promise<[Life, Life]> {
    cluster = new Cluster();
    cluster.permissions = new PolicyPermissions(new Acl(RULES.map(parseConfiguredRule), {}), undefined);
    cluster.sessionTakeover = first;
    const one = await cluster.start(1);
    cluster.sessionTakeover = second;
    return [one, await cluster.start(2)];
  }

  async function expectRefusals(life: Life): Promise<void> {
    for (const other of OTHERS) await expect(cluster.connect(life, other)).rejects.toMatchObject(REFUSED);
  }

  it.each([
    ['same-user', 'any'],
    ['any', 'same-user'],
  ] as const)('a client on a node with %s is protected from a node with %s', async (first, second) => {
    const [one, two] = await start(first, second);
    const client = await cluster.connect(one, { ...owner, expirySeconds: 0 });
    await expectRefusals(two);
    expect(client.state).toBe('open');
    await cluster.connect(two, owner);
    expect(client.closedWith).toBe(ReasonCode.sessionTakenOver);
  });

  it.each([0, 600])(
    'an anonymous session on a peer is checked before it is closed (expiry %d)',
    async (expirySeconds) => {
      const [one, two] = await start('same-user', 'same-user');
      const client = await cluster.connect(one, { ...owner, username: undefined, expirySeconds });
      client.subscribe('meters/#', { qos: 1 });
      await cluster.pass(100);
      for (const guest of OTHERS.slice(0, 2)) await expect(cluster.connect(two, guest)).rejects.toMatchObject(REFUSED);
      expect(client.state).toBe('open');
      expect((await cluster.connect(two, owner)).sessionPresent).toBe(expirySeconds > 0);
    },
  );

  it('the session of a crashed node is protected', async () => {
    const [one, two] = await start('same-user', 'same-user');
    (await cluster.connect(one, owner)).subscribe('meters/#', { qos: 1 });
    await cluster.pass(100);
    cluster.kill(one);
    await expectRefusals(two);
    expect((await cluster.connect(two, owner)).sessionPresent).toBe(true);
  });

  it('a node of version 0.4 is not asked for the stored session of another user', async () => {
    const [one, two] = await start('any', 'same-user');
    await cluster.connect(one, owner);
    jest.spyOn(two.cluster, 'allSupport').mockImplementation((feature) => feature !== 'sessionOwners');
    const request = jest.spyOn(two.cluster.takeover, 'request');
    await expectRefusals(two);
    expect(request).not.toHaveBeenCalled();
    expect((await cluster.connect(two, owner)).sessionPresent).toBe(true);
  });
});
