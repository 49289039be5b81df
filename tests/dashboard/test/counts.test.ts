// What the dashboard says about bridges, queues and topics, checked against a built server with stock clients.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import type { Browser } from 'playwright-core';
import { cleanUp, connect, DASHBOARD } from '../../e2e/src/clients.js';
import { eventually } from '../../e2e/src/eventually.js';
import { runCommand, ServerProcess } from '../../e2e/src/server-process.js';
import { barriers, browserPath, launch } from '../src/browser.js';
import { addLatency, button, logIn, type Operator, shows } from '../src/built-server.js';
import { startWebhook } from '../src/webhook.js';

type ClientOptions = Parameters<typeof connect>[1];

const path = browserPath();
const inBrowser = path ? describe : describe.skip;

let dataPath: string;
let server: ServerProcess;
let browser: Browser;
let operator: Operator;
let url: string;
let webhook: Awaited<ReturnType<typeof startWebhook>>;

async function start(): Promise<void> {
  const set = {
    'mqtt.auth.anonymous': 'loopback',
    'mqtt.acl.default': 'allow',
    'bridges.erp.url': webhook.url,
    'bridges.erp.out': '["-uns/debug", "orders/#", "uns/#"]',
    'streams.uns.filter': 'uns/#',
  };
  server = new ServerProcess({ dataPath, set });
  url = `mqtt://${(await server.ready()).mqtt}`;
  operator = await logIn(browser, ['--data-path', dataPath]);
}

async function restart(): Promise<void> {
  await operator.close();
  await server.end('SIGTERM');
  await start();
}

beforeAll(async () => {
  if (!path) return;
  dataPath = mkdtempSync(join(tmpdir(), 'robustmq-dashboard-'));
  webhook = await startWebhook();
  browser = await launch(path);
  await start();
}, 180_000);
afterEach(cleanUp);
afterAll(async () => {
  await browser?.close();
  await server?.end('SIGKILL');
  await webhook?.close();
  if (dataPath) rmSync(dataPath, { recursive: true });
});

const publish = (topic: string, payload: string, retain = false) =>
  operator.api('POST', '/publish', { topic, payload, qos: 1, retain });
const why = (query: string) => operator.api('GET', `/diagnosis?action=receive&${query}`);

async function subscriber(clientId: string, filter: string, options: ClientOptions = {}) {
  const client = await connect(url, { ...DASHBOARD, clientId, ...options });
  await client.subscribeAsync(filter, { qos: 1 });
  return client;
}

inBrowser('a bridge', () => {
  test('has its dead letters counted after a restart, explained, linked and resent', async () => {
    webhook.state.status = 400;
    for (const n of [1, 2]) await publish('orders/new', `p${n}`);
    const counted = (count: number) =>
      eventually(async () => expect((await operator.api('GET', '/bridges/erp')).deadLetters).toMatchObject({ count }));
    await counted(2);
    await publish('orders/new', 'p3');
    await counted(3);
    await restart();
    expect((await runCommand(['bridges', 'list', '--data-path', dataPath])).stdout).toMatch(
      /3 dead letters.*status 400: unknown part p3/,
    );
    const { token } = await operator.api('POST', '/api-tokens', { name: 'viewer', role: 'view' });
    const page = await operator.view('overview');
    const headers = { authorization: `Bearer ${token}` };
    const asViewer = await (await fetch(new URL('/api/v2/bridges/erp', page.url()), { headers })).text();
    expect([asViewer.includes('"count":3'), asViewer.includes('unknown part')]).toEqual([true, false]);
    const listed = await runCommand(['bridges', 'list', '--url', new URL(page.url()).origin, '--token', token]);
    expect(listed.stdout).toMatch(/3 dead letters.*the last with status 400\n/);
    const metrics = await (await fetch(new URL('/metrics', page.url()))).text();
    expect(metrics).toMatch(/^bridge_dead_letters\{.*bridge="erp".*\} 3$/m);
    expect(metrics).toMatch(/^dead_letters_bytes\S* [1-9]/m);

    await shows(page, '3 dead letters of the bridge erp.');
    await page.getByRole('link', { name: 'Show the bridges' }).click();
    await shows(page, 'status 400: unknown part p3');
    expect(await barriers(page)).toEqual([]);
    await page.getByRole('link', { name: '3 waiting' }).click();
    await shows(page, 'p1');
    expect(await page.getByText('resent').count()).toBe(0);
    const letters = page.url();
    await page.goBack();
    webhook.state.status = 200;
    await button(page, 'Resend dead letters…').click();
    await shows(page, 'erp would resend 3 dead letters.');
    expect(webhook.state.accepted.size).toBe(0);
    await button(page, 'Resend').click();
    await eventually(() => expect([...webhook.state.accepted].sort()).toEqual(['p1', 'p2', 'p3']));
    await counted(0);
    await page.goto(letters);
    await eventually(async () => expect(await page.getByText(/^\d+ resent$/).count()).toBe(3));
  });

  test('that is held needs attention, and its messages can be rejected', async () => {
    webhook.state.status = 400;
    for (let n = 0; n < 25; n++) await publish('orders/new', `h${n}`);
    await eventually(async () => expect((await operator.api('GET', '/bridges/erp')).heldMessages).toBeGreaterThan(0));
    expect((await runCommand(['status', '--no-json', '--data-path', dataPath])).stdout).toContain(
      'erp is failing: the target rejects',
    );
    const page = await operator.view('overview');
    await shows(page, 'The bridge erp is failing: the target rejects every message');
    await page.getByRole('link', { name: 'Show the bridges' }).click();
    await button(page, 'Reject held messages…').click();
    await shows(page, 'once more, and store those that the target rejects');
    await button(page, 'Reject').click();
    await page.getByRole('link', { name: '25 waiting' }).waitFor();
    webhook.state.status = 200;
    await publish('orders/new', 'fine');
    await eventually(() => expect(webhook.state.accepted).toContain('fine'));
    const { sentMessagesSinceStart: sent } = await eventually(async () => {
      const bridge = await operator.api('GET', '/bridges/erp');
      expect(bridge).toMatchObject({ oldestQueuedMessageAgeMs: 0, skippedMessagesSinceStart: 0 });
      return bridge;
    });
    const counts = page.getByRole('row', { name: /^erp/ }).locator('td.num');
    await eventually(async () => expect(await counts.allTextContents()).toEqual([String(sent), '0', '25']));
  });

  test('that reads a stream is shown with it, and with the user of the plant that publishes', async () => {
    await operator.api('POST', '/users', { username: 'plant1', password: 'a long password' });
    const plant = await connect(url, { clientId: 'd6dcbf56-centre', username: 'plant1', password: 'a long password' });
    const page = await operator.view('overview');
    await eventually(async () => {
      await plant.publishAsync('uns/press', '1', { qos: 1 });
      for (const text of ['plant1 (d6dcbf56', 'stream uns', '$bridge/erp'])
        expect(await page.getByText(text).count()).toBeGreaterThan(0);
    });
    await page.getByText(/d6dcbf56-centre connected from \S+ as plant1/).waitFor();
    expect((await why('topic=uns/press')).message).toMatch(/^1 client subscribed .* The stream uns stores/);
    expect((await why('topic=uns/debug')).message).toMatch(/^No client is subscribed .* The stream uns stores/);
  });

  test('whose target fails is not said to deliver, and can be retried', async () => {
    webhook.state.status = 503;
    await publish('orders/new', 'late');
    await eventually(async () => expect((await why('topic=orders/new')).checks[0].message).toContain('status 503'));
    await shows(
      await operator.view('why?client=$bridge/erp&topic=orders/new'),
      'a failure of the bridge may delay it: status 503',
    );
    expect((await publish('orders/new', 'later')).message).toBe('Queued for 1 client.');
    const page = await operator.view('bridges');
    await button(page, 'Retry now…').click();
    webhook.state.status = 200;
    await button(page, 'Retry').click();
    await eventually(() => expect(webhook.state.accepted).toContain('later'));
  });

  test('whose target does not answer says so before the timeout', async () => {
    webhook.state.status = 0;
    await publish('orders/new', 'unanswered');
    await (await operator.view('bridges')).getByText(/the target has acknowledged no message for 1?\d s/).waitFor();
  });
});

inBrowser('the queue of a client', () => {
  test('has the unacknowledged messages, while it is connected and afterwards', async () => {
    const frozen = await subscriber('Frozen', 'cmd/#', { customHandleAcks: () => {} });
    for (const n of [1, 2, 3, 4, 5]) await publish('cmd/open', `${n}`);
    const page = await operator.view('clients?id=Frozen');
    await shows(page, '5 messages in flight');
    expect((await why('topic=cmd/open')).checks[0].message).toContain('5 are not acknowledged');
    await eventually(
      async () => expect((await why('clientId=Frozen&topic=cmd/open')).message).toContain('has not acknowledged'),
      { intervalMs: 1000 },
    );
    frozen.stream.destroy();
    await shows(page, '5 messages, the oldest');
    expect((await operator.api('GET', '/sessions/Frozen')).queuedMessages).toBe(5);
    await (await operator.view('clients?q=fROZ')).getByRole('link', { name: 'Frozen' }).waitFor();
  });

  test('is previewed with the unacknowledged messages of a former subscription, after a restart', async () => {
    let hasArrived = false;
    const left = await subscriber('left', 'old/#');
    // A client that withholds its acknowledgement in customHandleAcks would not read the UNSUBACK.
    const write = left.stream.write.bind(left.stream);
    left.on('message', () => {
      hasArrived = true;
    });
    left.stream.write = () => true;
    await publish('old/x', '1');
    await eventually(() => expect(hasArrived).toBe(true));
    left.stream.write = write;
    await left.unsubscribeAsync('old/#');
    left.stream.destroy();
    await restart();
    const rules = ['deny all old/#'];
    const { wouldDelete } = await operator.api('PUT', '/authorization/rules/old?dryRun=true', { rules });
    expect(wouldDelete).toMatchObject({ queuedMessages: 1 });
  });

  test('omits the messages that the client may not read', async () => {
    await operator.api('PUT', '/authorization/rules/red', { rules: ['deny subscribe client=red site/blue/#'] });
    await (await subscriber('red', 'site/#')).endAsync();
    for (const topic of ['site/blue/1', 'site/blue/2', 'site/red/1']) await publish(topic, 'x');
    await shows(await operator.view('clients?id=red'), '1 message, the oldest');
  });

  test('does not make a misspelled topic a delay', async () => {
    const door = await subscriber('door', 'doors/1/command');
    await door.subscribeAsync('news/#', { qos: 1 });
    await door.endAsync();
    await publish('news/today', 'x');
    await publish('doors/1/comand', 'open', true);
    await shows(
      await operator.view('why?client=door&topic=doors/1/command'),
      'nothing is queued for it on doors/1/command; doors/1/comand has messages.',
    );
    await publish('doors/1/command', 'open');
    expect((await why('clientId=door&topic=doors/1/command')).message).toContain('is delayed');
  });
});

inBrowser('a work queue', () => {
  test('counts retried dead letters in its backlog, and a dismissal needs no second confirmation', async () => {
    await shows(await operator.view('queues'), `--filter 'jobs/#' --data-path ${dataPath}`);
    await operator.api('PATCH', '/queues/work', { topicFilter: 'jobs/#', maxDeliveries: 1, consumers: ['*'] });
    const options = { protocolVersion: 5, customHandleAcks: (_t, _p, _k, done) => done(0x80) } as ClientOptions;
    const worker = await connect(url, options);
    await worker.subscribeAsync('$share/work/jobs/#', { qos: 1 });
    const sender = await connect(url, {});
    // Only a backlog of a mebibyte or a minute is listed.
    const large = 'x'.repeat(400_000);
    for (const topic of ['jobs/a', 'jobs/a', 'jobs/b']) await sender.publishAsync(topic, large, { qos: 1 });
    await eventually(async () => expect((await operator.api('GET', '/queues/work')).deadLetters).toBe(3));
    await worker.endAsync();
    await sender.publishAsync('jobs/c', large, { qos: 1 });
    await operator.api('POST', '/queues/work/retry', { topicFilter: 'jobs/a' });
    await eventually(async () =>
      expect((await operator.api('GET', '/backlogs')).backlogs).toContainEqual(
        expect.objectContaining({ name: 'work', messages: 3 }),
      ),
    );
    const page = await operator.view('queues?name=work');
    await button(page, 'Dismiss all…').click();
    await button(page, 'Dismiss').click();
    await eventually(async () =>
      expect((await operator.api('GET', '/losses?all=true')).items).toContainEqual(
        expect.objectContaining({ details: 'an operator dismissed dead letters', routine: true }),
      ),
    );
  });
});

inBrowser('a search for topics', () => {
  test('counts all matches, has pages, and marks a deleted retained message', async () => {
    const sender = await connect(url, {});
    const names = Array.from({ length: 2001 }, (_, n) => `stock/item-${n}`);
    await Promise.all(names.map((name) => sender.publishAsync(name, 'in stock', { qos: 1, retain: true })));
    const sorted = names.toSorted();
    const page = await operator.view('topics?q=item');
    await shows(page, '2,001 topics found');
    const first = page.getByRole('treeitem').first();
    expect(await page.getByRole('treeitem').nth(2).textContent()).toContain('item-10');
    await operator.api('DELETE', `/retained-messages/${encodeURIComponent('stock/item-0')}`);
    await first.filter({ hasNotText: 'in stock' }).waitFor();
    await addLatency(page, 300);
    for (const number of [1, 2]) {
      await button(page, 'Next page').press('Enter');
      await first.filter({ hasText: `${sorted[1000 * number]}` }).waitFor();
    }
    await shows(page, '1 more topic found');
    expect(await barriers(page)).toEqual([]);
  });
});
