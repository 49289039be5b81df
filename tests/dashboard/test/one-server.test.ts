// What the dashboard changes and answers, checked against a built server with stock clients.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import type { Browser, Page } from 'playwright-core';
import { cleanUp, connect, DASHBOARD, received } from '../../e2e/src/clients.js';
import { eventually } from '../../e2e/src/eventually.js';
import { ServerProcess } from '../../e2e/src/server-process.js';
import { barriers, browserPath, launch } from '../src/browser.js';
import { button, logIn, type Operator, slowDoubleClick } from '../src/built-server.js';

const path = browserPath();
const inBrowser = path ? describe : describe.skip;

let dataPath: string;
let server: ServerProcess;
let browser: Browser;
let operator: Operator;
let url: string;

beforeAll(async () => {
  if (!path) return;
  dataPath = mkdtempSync(join(tmpdir(), 'robustmq-dashboard-'));
  // Clients keep their access, whichever rules a test leaves behind.
  server = new ServerProcess({ dataPath, set: { 'mqtt.acl.default': 'allow' } });
  url = `mqtt://${(await server.ready()).mqtt}`;
  browser = await launch(path);
  operator = await logIn(browser, ['--data-path', dataPath]);
});
afterEach(cleanUp);
afterAll(async () => {
  await browser?.close();
  await server?.end('SIGKILL');
  if (dataPath) rmSync(dataPath, { recursive: true });
});

/** Collects the requests of a page that change something. */
function changesOf(page: Page): string[] {
  const changes: string[] = [];
  page.on('request', (request) => {
    if (request.method() !== 'GET' && !/dryRun|pong/.test(request.url())) changes.push(request.method());
  });
  return changes;
}

const publish = (topic: string, payload: string, retain = false) =>
  operator.api('POST', '/publish', { topic, payload, qos: 1, retain });

inBrowser('the Rules page', () => {
  const [A, B, C] = ['allow all a/#', 'allow all b/#', 'allow all c/#'] as const;
  const store = (name: string, rules: readonly string[]) =>
    operator.api('PUT', `/authorization/rules/${name}`, { rules });
  const stored = async (name: string) => (await operator.api('GET', `/authorization/rules/${name}`)).rules;
  const rowOf = (page: Page, rule: string) => page.getByRole('row').filter({ hasText: rule });
  async function opened(): Promise<Page> {
    await store('10-first', ['allow all first/#']);
    await store('20-pumps', [A, B]);
    await store('30-last', ['allow all last/#']);
    const page = await operator.view('access?of=rules');
    await page.getByLabel('Append to rule set').fill('20-pumps');
    await page.getByLabel('Rule', { exact: true }).fill(C);
    return page;
  }

  test('does not restore a rule that was removed elsewhere, and then adds to the current set', async () => {
    const page = await opened();
    await button(page, 'Add…').click();
    await button(page, 'Add the rule').waitFor();
    await store('20-pumps', [B]);
    await button(page, 'Add the rule').click();
    await page.getByText('It was changed after you read it').waitFor();
    expect(await stored('20-pumps')).toEqual([B]);
    await rowOf(page, A).waitFor({ state: 'detached' });
    await button(page, 'Add…').click();
    await button(page, 'Add the rule').click();
    await page.getByText('The rule was added.').waitFor();
    expect(await stored('20-pumps')).toEqual([B, C]);
    expect(await page.getByLabel('Append to rule set').inputValue()).toBe('20-pumps');
  });

  test('does not replace a set that it has not listed', async () => {
    const page = await opened();
    await page.route('**/authorization/rules?*', (route) => route.abort());
    await store('40-unseen', [A]);
    await page.getByLabel('Append to rule set').fill('40-unseen');
    await button(page, 'Add…').click();
    await page.getByText('It already exists').waitFor();
    await page.reload();
    await page.getByText('The server is not responding.').waitFor();
    expect(await button(page, 'Add…').count()).toBe(0);
    await operator.api('DELETE', '/authorization/rules/40-unseen');
  });

  test('confirms a removal only for the set that it has previewed, and shows its result', async () => {
    const page = await opened();
    await rowOf(page, A).getByRole('button', { name: 'Remove…' }).click();
    await page.getByRole('button', { name: 'Remove the rule', disabled: false }).waitFor();
    await store('20-pumps', [A, C]);
    await rowOf(page, C).waitFor(); // the next poll
    await button(page, 'Remove the rule').click();
    await page.getByText('It was changed after you read it').waitFor();
    await button(page, 'Preview').click();
    await button(page, 'Remove the rule').click();
    await rowOf(page, A).waitFor({ state: 'detached' });
    await page.getByText('The rule was removed.').waitFor();
    expect(await stored('20-pumps')).toEqual([C]);
  });

  test('edits and moves a rule with one request', async () => {
    const page = await opened();
    const changes = changesOf(page);
    await rowOf(page, B).getByRole('button', { name: 'Edit…' }).click();
    const editor = page.getByRole('dialog');
    await editor.getByLabel('Rule').fill('deny all a/secret');
    await editor.getByLabel('Number (2 to 3)').fill('2');
    await button(page, 'Preview').click();
    await button(page, 'Save the rule').waitFor();
    expect(await barriers(page)).toEqual([]);
    await button(page, 'Save the rule').click();
    await page.getByText('The rule was saved.').waitFor();
    expect([await stored('20-pumps'), changes]).toEqual([['deny all a/secret', A], ['PUT']]);
  });

  test('stops at the preview after a double click, or a held Enter key', async () => {
    const page = await opened();
    const changes = changesOf(page);
    await slowDoubleClick(page, 'Add…', () => button(page, 'Add the rule').waitFor());
    await page.getByLabel('Rule', { exact: true }).fill('deny all c/#');
    await page.keyboard.down('Enter');
    await button(page, 'Add the rule').waitFor();
    await page.keyboard.down('Enter');
    await page.keyboard.up('Enter');
    await button(page, 'Add the rule').click();
    await page.getByText('The rule was added.').waitFor();
    expect([await stored('20-pumps'), changes]).toEqual([[A, B, 'deny all c/#'], ['PUT']]);
  });

  test('stops at the preview after two presses of Enter, and continues with the keyboard', async () => {
    const page = await opened();
    await page.evaluate(() => addEventListener('submit', () => document.body.append('submitted;')));
    await page.keyboard.press('Enter');
    await button(page, 'Add the rule').waitFor();
    await page.keyboard.press('Enter');
    expect((await page.locator('body').textContent())?.match(/submitted;/g)).toHaveLength(1);
    await page.keyboard.press('Tab');
    await page.keyboard.press('Enter');
    await page.getByText('The rule was added.').waitFor();
    expect(await stored('20-pumps')).toEqual([A, B, C]);
  });
});

inBrowser('the Topics page', () => {
  test('publishes without a selected topic, once for a double click and for a click while it waits', async () => {
    await publish('other', '1', true);
    const client = await connect(url, { clientId: 'valve' });
    const inbox = received(client);
    await client.subscribeAsync('valve', { qos: 1 });
    const page = await operator.view('topics');
    const changes = changesOf(page);
    await page.getByRole('treeitem', { name: 'other' }).waitFor();
    await button(page, 'Publish').click();
    const form = page.locator('form.form');
    await form.getByLabel('Topic').fill('valve');
    await form.getByLabel('Message').fill('open');
    const submit = form.getByRole('button');
    await submit.click();
    await page.getByText('Delivered to 1 client.').waitFor();
    await page.mouse.down({ clickCount: 2 });
    await page.mouse.up({ clickCount: 2 });

    await form.getByLabel('Message').fill('shut');
    const held: (() => Promise<void>)[] = [];
    await page.route('**/publish', (route) => held.push(() => route.continue()));
    await submit.click();
    await submit.click();
    await eventually(() => expect(held).toHaveLength(1));
    await held[0]?.();
    expect([await inbox.until((all) => all.includes('shut')), changes]).toEqual([
      ['open', 'shut'],
      ['POST', 'POST'],
    ]);
  });

  test('does not count its own live view as a delivery', async () => {
    await publish('lonely', '1', true);
    const page = await operator.view('topics?name=lonely');
    await page.locator('.value').waitFor();
    await button(page, 'Publish').click();
    await page.locator('form.form').getByRole('button').click();
    await page.getByText(/no (MQTT )?client is subscribed to lonely/i).waitFor();
  });

  test('stays live on the branch of the topics that start with a slash', async () => {
    await publish('/lead/x', '1', true);
    const page = await operator.view('topics');
    await page.getByRole('treeitem', { name: '(no name)' }).click();
    await page.getByText('1 retained message matches /#').waitFor();
    await publish('/second', '2', true);
    await page.getByRole('treeitem', { name: 'second' }).waitFor();
  });

  test("deletes a branch's own retained message, and shows that it is gone", async () => {
    await publish('cfg/pump', 'kept', true);
    const page = await operator.view('topics?name=cfg');
    await page.getByText('1 retained message matches cfg/#').waitFor();
    await publish('cfg', 'secret', true);
    await page.locator('.value strong').getByText('secret').waitFor();
    await page.getByText('2 retained messages match cfg/#').waitFor();
    await page.getByText('1 retained message matches cfg.').getByRole('button').click();
    await button(page, 'Delete').click();
    await page.getByText('1 retained message is removed.').waitFor();
    await page.locator('.value strong').getByText('secret').waitFor({ state: 'detached' });
    await page.getByText('1 retained message matches cfg/#').waitFor();
    expect((await operator.api('GET', '/retained-messages?topicFilter=cfg/%23')).items).toMatchObject([
      { topic: 'cfg/pump' },
    ]);
  });
});

inBrowser('Troubleshoot', () => {
  test('names a misspelled topic, checks again, and keeps a trailing space', async () => {
    const options = { ...DASHBOARD, clientId: 'door-1' };
    const door = await connect(url, options);
    await door.subscribeAsync('doors/door-1/command', { qos: 1 });
    await door.endAsync();
    await publish('doors/door-1/comand', 'open', true);
    const page = await operator.view('why?client=door-1');
    await page.getByText('Specify a topic.', { exact: true }).waitFor();
    await page.getByLabel('Topic', { exact: true }).fill('doors/door-1/command');
    await button(page, 'Check').click();
    await page
      .getByText('door-1 is offline, and nothing is queued for it; doors/door-1/comand has messages.')
      .waitFor();

    await connect(url, options);
    await publish('doors/door-1/command', 'open');
    await button(page, 'Check').click();
    await page.getByText('door-1 receives the messages published to doors/door-1/command.').waitFor();

    await page.getByLabel('Topic', { exact: true }).fill('doors/door-1/command ');
    await button(page, 'Check').click();
    await page.getByText('door-1 has no subscription to').waitFor();
    await page.getByText('begins or ends with a space').waitFor();
  });
});

inBrowser('the Queues page', () => {
  test('names an unknown queue, counts a retry, and drops the count after an invalid filter', async () => {
    const queue = { topicFilter: 'jobs/#', maxDeliveries: 1, ackTimeoutMs: 1000, consumers: ['*'] };
    await operator.api('PATCH', '/queues/workers', queue);
    const worker = await connect(url, {
      protocolVersion: 5,
      customHandleAcks: (_topic, _payload, _packet, done) => done(0x80),
    });
    await worker.subscribeAsync('$share/workers/jobs/#', { qos: 1 });
    for (const job of ['1', '2']) await publish('jobs/mail', job);
    await (await operator.view('queues?name=nope')).getByText('There is no queue or share group “nope”.').waitFor();

    const page = await operator.view('queues?name=workers');
    const count = page.getByText('2, oldest first');
    await count.waitFor();
    await worker.endAsync();
    await page.getByLabel('Topic or filter').fill('jobs/#/mail');
    await button(page, 'Search').click();
    await page.getByText('# must be the last level').waitFor();
    expect(await page.getByText('oldest first').count()).toBe(0);
    await page.getByLabel('Topic or filter').fill('');
    await button(page, 'Search').click();
    await button(page, 'Retry all…').click();
    await page.getByText('2 dead letters would return to the queue workers').waitFor();
    await button(page, 'Retry').click();
    await page.getByText('There are no dead letters.').waitFor();
    await page.getByText('Returned 2 dead letters to the queue workers.').waitFor();
  });
});

inBrowser('a list with pages', () => {
  test('turns a page for each of several quick clicks', async () => {
    const queue = { topicFilter: 'paged/#', maxDeliveries: 1, consumers: ['*'] };
    await operator.api('PATCH', '/queues/paged', queue);
    const worker = await connect(url, {
      protocolVersion: 5,
      customHandleAcks: (_topic, _payload, _packet, done) => done(0x80),
    });
    await worker.subscribeAsync('$share/paged/paged/#', { qos: 1 });
    for (let job = 0; job < 61; job++) await worker.publishAsync(`paged/${job}`, 'x', { qos: 1 });
    const page = await operator.view('queues?name=paged');
    await page.getByText('61, oldest first').waitFor();
    for (const clickCount of [1, 2, 3]) {
      await page.getByRole('button', { name: 'Next page', disabled: false }).hover();
      await page.mouse.down({ clickCount });
      await page.mouse.up({ clickCount });
      await page.getByRole('cell', { name: `paged/${20 * clickCount}`, exact: true }).waitFor();
    }
    expect(await button(page, 'Next page').isDisabled()).toBe(true);
  });
});

inBrowser('a long list', () => {
  const names = Array.from({ length: 55 }, (_, i) => `long-${100 + i}`);

  test('of queues is paged and searched, and a link opens a queue of any page', async () => {
    for (const name of names)
      await operator.api('PATCH', `/queues/${name}`, { topicFilter: `${name}/#`, consumers: ['*'] });
    await publish('long-154/job', '1');
    const page = await operator.view('queues?name=long-154');
    await page.getByRole('row', { name: /^long-154 long-154\/# none 1 / }).waitFor();
    const table = page.getByRole('region', { name: 'Queues', exact: true });
    const link = (name: string) => table.getByRole('link', { name });
    await link('long-149').waitFor();
    expect(await link('long-').count()).toBe(50);
    const title = page.getByRole('heading', { name: 'long-154' });
    await eventually(async () => expect((await title.boundingBox())?.y).toBeLessThan(900));
    await table.getByRole('button', { name: 'Next page' }).click();
    await link('long-150').waitFor();
    await page.getByLabel('Find a queue').fill('G-10');
    await link('long-109').waitFor();
    expect([await link('long-').count(), await barriers(page)]).toEqual([10, []]);
    await (await operator.view('queues?name=$share/long-154/long-154/%23')).getByText('Jobs wait until').waitFor();
  });

  test('of rule sets adds a rule to a set of another page', async () => {
    for (const name of names)
      await operator.api('PUT', `/authorization/rules/${name}`, { rules: [`allow all ${name}`] });
    const page = await operator.view('access?of=rules');
    await page.getByLabel('Rule', { exact: true }).fill('allow all needle');
    expect(await page.getByLabel('Append to rule set').inputValue()).toBe('');
    await page.getByLabel('Append to rule set').fill('long-154');
    expect(await page.getByText('allow all long-154').count()).toBe(0);
    await button(page, 'Add…').click();
    await button(page, 'Add the rule').click();
    await page.getByText('The rule was added.').waitFor();
    await page.getByLabel('Find a rule').fill('needle');
    await page.getByRole('row', { name: /^2 allow all needle/ }).waitFor();
    await page.getByRole('row', { name: /^1 allow all long-154/ }).waitFor();
    expect(await barriers(page)).toEqual([]);
    await page.getByLabel('Find a rule').fill('thread');
    await page.getByText('No rules match “thread”.').waitFor();
    for (const name of names) await operator.api('DELETE', `/authorization/rules/${name}`);
  });
});

inBrowser('a trace', () => {
  test('drops the space after an address, and points out the space after a client id', async () => {
    const page = await operator.view('traces');
    await page.getByLabel('Type').selectOption('address');
    await page.getByLabel('Value').fill('192.0.2.1 ');
    await button(page, 'Start').click();
    await page.getByText('The trace has started.').waitFor();
    expect((await operator.api('GET', '/traces')).items).toMatchObject([{ value: '192.0.2.1' }]);
    await page.getByLabel('Type').selectOption('client');
    await page.getByLabel('Value').fill('pump ');
    await button(page, 'Start').click();
    await page.getByText('begins or ends with a space').waitFor();
  });
});

inBrowser('a logout', () => {
  test('that fails says so, and one that succeeds ends the login', async () => {
    const own = await logIn(browser, ['--data-path', dataPath]);
    const page = await own.view('overview');
    await page.route('**/logout', (route) => route.abort(), { times: 1 });
    await page.locator('.menu .opener').click();
    await button(page, 'Log out').click();
    await page.getByText('You are still logged in.').waitFor();
    await button(page, 'Log out').click();
    await page.getByRole('heading', { name: 'Log in' }).waitFor();
    expect(await own.api('GET', '/whoami')).toMatchObject({ status: 401 });
    await own.close();
  });
});
