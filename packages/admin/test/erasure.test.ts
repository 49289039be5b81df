// `messages delete` and its route.

import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { runningBroker } from '@robustmq/roles';
import { assert } from '@robustmq/stdx/assert';
import { deleteMessages } from '../src/operations/erasure.js';
import { ConfiguredServer } from './configured-server.js';
import { DashboardFixture } from './dashboard-fixture.js';

afterEach(() => void jest.restoreAllMocks());

describe('the command', () => {
  async function started(settings: object = {}) {
    const server = await ConfiguredServer.start({ 'streams.data.filter': '+/data', ...settings });
    const broker = runningBroker(server.node);
    assert(broker !== undefined, 'the server serves');
    const publish = (topicName: string, payload: string, retain = false) =>
      broker.publish({ topicName, payload, qos: 1, retain });
    await publish('acme/data', 'SECRET', true);
    await publish('other/data', 'kept');
    const stored = async () => (await server.run('streams read data --from earliest')).text.match(/\w+$/gm);
    return Object.assign(server, { broker, publish, stored });
  }
  const repeatIn = (text: string) =>
    /robust-server (messages delete .*--before \S+)/.exec(text)?.[1]?.replaceAll("'", '');

  it('only counts unless it is confirmed, and says what remains', async () => {
    await using server = await started();
    const preview = await server.run('messages delete acme/# --dry-run');
    expect(preview.text).toMatch(/^stream data +1 +\d+ B$/m);
    expect(preview.text).toMatch(/^retained messages +1 /m);
    expect(preview.text).toMatch(/^2 stored messages of acme\/# accepted before .* would be erased\.$/m);
    expect(preview.text).toMatch(/next backup/);
    expect(preview.text).not.toMatch(/every customer/);
    expect((await server.run('messages delete +/data')).text).toMatch(/To erase them: .* --yes\n.*every customer/);
    expect((await server.run('messages delete acme/#', { isTerminal: true, input: 'n\n' })).outcome).toBe('DECLINED');
    expect(await server.stored()).toEqual(['SECRET', 'kept']);
    expect((await server.run('audit')).text).not.toMatch(/eras/);

    const { outcome, text } = await server.run('messages delete acme/#', { isTerminal: true, input: 'y\n' });
    expect(outcome).toBe(0);
    expect(text).toMatch(/^Erased 2 stored messages .*\nNot erased: wills, .*\nAfter a restore .* --before .* --yes$/m);
    expect(await server.stored()).toEqual(['kept']);
    expect((await server.run('retained list')).text).toMatch(/^no retained/);
    expect((await server.run('audit')).text).toMatch(/erased 2 stored messages of acme\/#/);
  });

  it.each(['backup', 'Ctrl-C'])('is stopped by a %s, and its repeat erases nothing newer', async (cause) => {
    await using server = await started();
    const { erasure } = server.broker.admin;
    const { meta } = server.node.facts;
    const stop = new AbortController();
    const runPart = erasure.runPart.bind(erasure);
    const spy = jest.spyOn(erasure, 'runPart').mockImplementation(async (request, ask) => {
      const part = await runPart(request, ask);
      if (request.dryRun) return part;
      if (cause === 'backup') return await Promise.resolve(meta?.put('backup/running', '{}')).then(() => part);
      stop.abort();
      return await new Promise(() => {});
    });
    const stopped = await server.run('messages delete acme/# --yes', { stop: stop.signal });
    expect(stopped).toMatchObject(
      cause === 'backup' ? { text: expect.stringMatching(/backup/) } : { outcome: 'INTERRUPTED' },
    );
    spy.mockRestore();
    await server.publish('acme/data', 'newer');
    const repeat = `${repeatIn(stopped.text)} --yes`;
    if (cause === 'backup') {
      expect(await server.run(repeat)).toEqual({ outcome: 'USAGE', text: expect.stringMatching(/backup/) });
      await meta?.delete('backup/running');
    }
    expect((await server.run(repeat)).outcome).toBe(0);
    expect(await server.stored()).toEqual(['kept', 'newer']);
  });

  it('says how to erase a delayed message that has become due since the preview', async () => {
    await using server = await started();
    await server.publish('$delayed/3600/acme/data', 'waiting');
    const isStored = server.publish('$delayed/1/acme/data', 'due');
    const before = new Date(server.node.clock.wallTime() + 500).toISOString();
    await isStored;
    for await (const { payload } of server.broker.consume('acme/data', { from: 'earliest' }))
      if (String(payload) === 'due') break;
    const { outcome, text } = await server.run(`messages delete acme/# --before ${before} --yes`);
    expect([outcome, text]).toEqual(['OPERATION_FAILED', expect.stringContaining('again without --before')]);
    expect((await server.run('messages delete acme/# --yes')).outcome).toBe(0);
    expect(await server.stored()).toEqual(['kept']);
  });

  it('shows the progress of a long run', async () => {
    await using server = await started();
    const { erasure } = server.broker.admin;
    const runPart = erasure.runPart.bind(erasure);
    const { clock } = server.node;
    const now = clock.now.bind(clock);
    let aheadMs = 0;
    jest.spyOn(clock, 'now').mockImplementation(() => now() + aheadMs);
    jest.spyOn(erasure, 'runPart').mockImplementation(async (request, ask) => {
      if (aheadMs < 3_000 && !request.dryRun) aheadMs += 1_000;
      return await runPart(request, ask);
    });
    const { outcome, text } = await server.run('messages delete acme/# --yes');
    expect({ outcome, text }).toEqual({ outcome: 0, text: expect.stringMatching(/^Erasing: \d+ %$/m) });
    expect(await server.stored()).toEqual(['kept']);
  });

  it('refuses another backend and a position instead of a time', async () => {
    await using server = await started({ 'storage.type': 'level' });
    expect(await server.run('messages delete acme/# --yes')).toEqual({
      outcome: 'USAGE',
      text: expect.stringMatching(/whole stream/),
    });
    expect((await server.run('messages delete acme/# --after offset-5 --yes')).text).toMatch(/--after must be a time/);
    expect(await server.stored()).toEqual(['SECRET', 'kept']);
  });
});

describe('the route', () => {
  async function started() {
    const api = await DashboardFixture.start({ broker: { engine: { streams: ['data +/data'] } } });
    await api.logIn();
    const call = (input: object, dryRun = false) => api.whileTimePasses(api.call(deleteMessages, input, { dryRun }));
    const publish = (topicName: string, payload: string) => api.broker.broker.publish({ topicName, payload, qos: 1 });
    const finish = async (input: object, dryRun = false) => {
      let response = await call(input, dryRun);
      const { confirmWith } = response.body;
      while (response.body.nextCursor)
        response = await call({ ...input, ...confirmWith, cursor: response.body.nextCursor }, dryRun);
      return response.body;
    };
    return Object.assign(api, { erase: call, finish, publish });
  }

  it('needs a confirmation of the same filter and times, which spares later messages', async () => {
    await using api = await started();
    await api.publish('acme/data', 'first');
    await api.broker.advance('1s');
    const selection = { topicFilter: 'acme/#' };
    const { confirmWith, wouldDelete } = await api.finish(selection, true);
    expect(wouldDelete).toEqual({ streamMessages: 1 });
    await api.publish('acme/data', 'later');
    const time = '2000-01-01T00:00:00Z';
    for (const other of [{ topicFilter: '#' }, { after: time }, { before: time }])
      expect((await api.erase({ ...selection, ...confirmWith, ...other })).status).toBe(409);
    for (const confirmation of [undefined, 'yes'])
      expect((await api.erase({ ...selection, confirmation })).body.errors).toMatchObject([{ field: 'confirmation' }]);
    expect((await api.erase({ ...selection, ...confirmWith, cursor: 'next' })).status).toBe(400);
    expect(await api.finish({ ...selection, ...confirmWith })).toMatchObject({ progress: 1, delayedNodes: [] });
    expect((await api.ask('/streams/data/messages')).body.items).toMatchObject([{ payload: { data: 'later' } }]);
  });

  it('leaves no payload on a page of the dashboard', async () => {
    await using api = await started();
    const trace = await api.ask('/traces', { body: { type: 'topic', value: '#', includePayloads: true } });
    const live = '/live-messages?topicFilter=acme%2Fdata';
    const { nextCursor } = (await api.ask(live)).body;
    const pages = [
      '/topics',
      '/topic-tree?parent=acme',
      '/topics/acme%2Fdata',
      '/topics/acme%2Fdata/history',
      `${live}&cursor=${nextCursor}`,
      '/streams/data/messages',
      `/traces/${trace.body.id}/log`,
    ];
    const showing = async () => {
      const found: string[] = [];
      for (const page of pages) if (JSON.stringify((await api.ask(page)).body).includes('918273')) found.push(page);
      return found;
    };
    await showing(); // some pages record only once they are open
    const device = await api.broker.connect({ clientId: 'device' });
    device.publish({ topicName: 'acme/data', payload: '918273', qos: 1 });
    await api.broker.advance('1s');
    expect(await showing()).toEqual(pages);
    const selection = { topicFilter: 'acme/#' };
    await api.finish({ ...selection, ...(await api.finish(selection, true)).confirmWith });
    expect(await showing()).toEqual([]);
  });
});
