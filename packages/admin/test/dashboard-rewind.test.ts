import { expect, it, jest } from '@jest/globals';
import { AuditLog } from '../src/operations/audit-log.js';
import { DashboardFixture } from './dashboard-fixture.js';

const PERSISTENT = { properties: { sessionExpiryInterval: 86_400 }, cleanStart: false } as const;

/** The client is on node 2. It has acknowledged one message from two seconds ago, and two from now. */
async function start({ id = 'billing', filters = ['orders/#'] } = {}) {
  const api = await DashboardFixture.start({ nodes: 2, broker: { engine: { streams: ['orders orders/#'] } } });
  const owner = api.brokers[1] ?? api.broker;
  const client = await owner.connect({ clientId: id, ...PERSISTENT });
  for (const filter of filters) await client.subscribe(filter, { qos: 1 });
  const shop = await owner.connect({ clientId: 'shop' });
  for (const payload of ['1', '2', '3']) {
    if (payload === '2') for (const broker of api.brokers) await broker.advance('2s');
    shop.publish({ topicName: 'orders/new', payload, qos: 1 });
    await owner.idle();
    for (const packet of client.take()) if (packet.type === 'publish') client.puback(packet.packetId ?? 0);
  }
  await owner.idle();
  await api.logIn();
  const rewind = ({ clientId = id, dryRun = false, ...body }: Readonly<Record<string, string | boolean>>) =>
    api.ask(`/sessions/-/rewind?${new URLSearchParams({ clientId: `${clientId}`, dryRun: `${dryRun}` })}`, {
      body: { from: 'earliest', ...body },
    });
  const audit = async () =>
    (await api.ask('/audit?includePublishes=false')).body.items.map(({ message }: { message: string }) => message);
  return Object.assign(api, { owner, client, rewind, audit });
}

it.each(['billing', '--from', '../%2F<b>\'"$(x)'])('any node previews and rewinds the client %s', async (id) => {
  await using api = await start({ id });
  const name = JSON.stringify(id);
  const { body: preview } = await api.rewind({ from: '1s', dryRun: true });
  const message = `${name} would receive 2 messages of orders/#.`;
  expect(preview).toMatchObject({ message, rewound: false, sessionNodeId: 2, messageCount: 2, warnings: [] });
  expect(Date.parse(preview.from)).toBe(api.broker.clock.wallTime() - 1000);
  expect([api.client.isOpen, await api.audit()]).toEqual([true, []]);

  expect((await api.rewind({ from: preview.from })).body).toMatchObject({ rewound: true, messageCount: 2 });
  await api.client.closed;
  expect(api.client.take().filter(({ type }) => type === 'disconnect')).toEqual([]); // some clients would not reconnect
  expect(await api.audit()).toEqual([`requested a rewind of the client ${id} from ${preview.from}`]);
  const back = await api.owner.connect({ clientId: id, ...PERSISTENT });
  await api.owner.idle();
  expect(back.take().map((packet) => packet.type === 'publish' && String(packet.payload))).toEqual(['2', '3']);
});

it('reads a time in the given zone, or in UTC, and refuses one that it does not understand', async () => {
  await using api = await start();
  const from = async (body: Record<string, string>) =>
    (await api.rewind({ from: '14:00', dryRun: true, ...body })).body.from;
  expect(await from({ timeZone: 'Asia/Kolkata' })).toMatch(/T14:00:00\+05:30$/);
  expect(await from({})).toMatch(/T14:00:00Z$/);
  for (const wrong of [
    { timeZone: 'Mars' },
    { from: '25:00' },
    { from: '2999-01-01' },
    { dry_run: true },
    { clientId: '' },
  ])
    expect(await api.rewind(wrong)).toMatchObject({
      status: 400,
      body: { errors: [{ field: Object.keys(wrong)[0] }] },
    });
  expect((await api.rewind({ from: 'offset-3' })).body).toMatchObject({
    rewound: false,
    messageCount: 0,
    messageCountIsExact: true,
  });
  expect(await api.rewind({ stream: 'other' })).toMatchObject({ status: 409, body: { code: 'NOT_REWINDABLE' } });
  expect([api.client.isOpen, await api.audit()]).toEqual([true, []]);
});

it('names the nearest id for an unknown client, and for one without a persistent session', async () => {
  await using api = await start({ id: 'meter-5432' });
  for (let n = 0; n < 210; n++) await api.owner.connect({ clientId: `meter-${1000 + n}` });
  const refusal = async (id: string) => (await api.whileTimePasses(api.rewind({ clientId: id }))).body;
  for (const id of ['meter-5423', 'metre-5432', 'neter-5432', '5432'])
    expect(await refusal(id)).toMatchObject({
      status: 404,
      detail: `"${id}" has no session. Did you mean "meter-5432"?`,
    });
  expect((await refusal('\x1b[2J\u202e')).detail).toBe('"\\u001b[2J\\u202e" has no session.');
  await api.broker.connect({ clientId: 'meter-5432b' });
  expect(await refusal('meter-5432b')).toMatchObject({
    status: 409,
    detail: expect.stringMatching(/"meter-5432b" has no persistent session.*\. Did you mean "meter-5432"\?$/),
  });
});

it('names the subscriptions that are not rewound, and what to configure', async () => {
  await using api = await start({ filters: ['+/new', 'list prices', '$share/g/orders/#', '$replay/latest/orders/#'] });
  const { body } = await api.rewind({ from: '1s', dryRun: true });
  expect(body.warnings).toEqual([
    expect.stringMatching(/^"\+\/new" also matches topics without a stream.* add or widen a stream\.$/),
    expect.stringMatching(/^"list prices" is not rewound: .* set streams\.NAME\.filter = "list prices"\.$/),
    expect.stringMatching(/^"\$share\/g\/orders\/#" is not rewound: a shared subscription/),
    expect.stringMatching(/^"\$replay\/latest\/orders\/#" is not rewound: a replay/),
  ]);
});

it('says that it stops at the start of a subscription, and counts the messages that it leaves out', async () => {
  await using api = await start({ filters: [] });
  await api.client.subscribe('orders/#', { qos: 1 });
  api.client.publish({ topicName: 'orders/new', payload: '4', qos: 0 });
  await api.owner.idle();
  expect((await api.rewind({ from: 'offset-0', dryRun: true })).body).toMatchObject({
    messageCount: 0,
    warnings: [
      'Messages left out because of QoS 0, expiry or the access rules: 1.',
      '"orders/#" is rewound only to the start of the subscription.',
    ],
  });
});

it('refuses a client none of whose subscriptions can be rewound, and limits the warnings', async () => {
  await using api = await start({ filters: Array.from({ length: 23 }, (_, n) => `prices/${n}`) });
  const { status, body } = await api.rewind({});
  expect([status, api.client.isOpen, await api.audit()]).toEqual([409, true, []]);
  expect(body.detail).toMatch(/set streams\.NAME\.filter = "prices\/0".* and 3 more warnings$/);
});

it('lists a rewind as an event', async () => {
  await using api = await start();
  await api.broker.connect({ clientId: 'local', ...PERSISTENT }).then((one) => one.subscribe('orders/#', { qos: 1 }));
  await api.ask('/publish', { body: { topic: 'orders/1', payload: '1', qos: 1 } });
  await api.rewind({ clientId: 'local' });
  expect((await api.ask('/events?type=sessionRewound')).body.items).toMatchObject([{ clientId: 'local', nodeId: 1 }]);
  expect(JSON.stringify((await api.ask('/events')).body)).toContain('"type":"sessionRewound"');
});

it('retries while the session moves, but not forever', async () => {
  await using api = await start();
  const moving = { outcome: 'refused', reason: 'busy', message: '' } as const;
  const atOwner = jest.spyOn(api.owner.broker.admin, 'rewindClient').mockResolvedValue(moving);
  const elsewhere = jest.spyOn(api.broker.broker.admin, 'rewindClient');
  expect(await api.whileTimePasses(api.rewind({}))).toMatchObject({
    status: 503,
    body: { detail: '"billing" is connecting or moving to another node. Nothing was changed. Try again later.' },
  });
  atOwner.mockRestore();
  jest.spyOn(api.owner.running.admin, 'client').mockResolvedValueOnce(undefined); // it is on no node
  jest.spyOn(api.owner.broker.admin, 'rewindClient').mockResolvedValueOnce({ ...moving, reason: 'unknown' });
  expect((await api.whileTimePasses(api.rewind({}))).body).toMatchObject({ rewound: true, messageCount: 3 });
  expect(elsewhere).not.toHaveBeenCalled();
  expect(await api.audit()).toHaveLength(1);
});

it('tells an owner that was not asked from one that did not confirm', async () => {
  await using api = await start();
  const { admin } = api.owner.running;
  jest.spyOn(AuditLog.prototype, 'add').mockImplementationOnce(async () => {
    jest.spyOn(admin, 'client').mockImplementationOnce((id) => {
      api.silence(2);
      return admin.client(id);
    });
  });
  const unavailable = (detail: RegExp) => ({ status: 503, body: { detail: expect.stringMatching(detail) } });
  expect(await api.rewind({})).toMatchObject(unavailable(/^Node 2 .* may or may not have been rewound\.$/));
  expect(await api.rewind({})).toMatchObject(unavailable(/may be on node 2, which did not .* Nothing was changed\./));
});

it('records a rewind before it begins, and does not rewind if the audit log cannot be written', async () => {
  await using api = await start();
  jest.spyOn(AuditLog.prototype, 'add').mockRejectedValueOnce(new Error('no leader'));
  expect([(await api.rewind({})).body.detail, api.client.isOpen]).toEqual(['no leader', true]);
  expect((await api.rewind({})).body).toMatchObject({ rewound: true });
  expect(await api.audit()).toEqual(['requested a rewind of the client billing from earliest']);
});
