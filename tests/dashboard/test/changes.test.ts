// Previews, refusals, paging and the focus, checked against a built server, on a slow network and with the keyboard.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import type { Browser, Page } from 'playwright-core';
import { cleanUp, connect, DASHBOARD } from '../../e2e/src/clients.js';
import { eventually } from '../../e2e/src/eventually.js';
import { ServerProcess } from '../../e2e/src/server-process.js';
import { barriers, browserPath, launch } from '../src/browser.js';
import { addLatency, button, logIn, type Operator, shows } from '../src/built-server.js';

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
  server = new ServerProcess({ dataPath, set: { 'mqtt.acl.rules': `["allow all \${claim.tenant}/#"]` } });
  url = `mqtt://${(await server.ready()).mqtt}`;
  browser = await launch(path);
  operator = await logIn(browser, ['--data-path', dataPath]);
}, 180_000);
afterEach(cleanUp);
afterAll(async () => {
  await browser?.close();
  await server?.end('SIGKILL');
  if (dataPath) rmSync(dataPath, { recursive: true });
});

const dialog = (page: Page) => page.getByRole('dialog');
const rowOf = (page: Page, text: string) => page.getByRole('row').filter({ hasText: text });
const focused = (page: Page) =>
  page.evaluate(() => (document.activeElement === document.body ? 'body' : document.activeElement?.textContent));
const userOf = (name: string) => operator.api('GET', `/users/${name}`);
const store = (name: string, rules: readonly string[]) =>
  operator.api('PUT', `/authorization/rules/${name}`, { rules });
const stored = async (name: string) => (await operator.api('GET', `/authorization/rules/${name}`)).rules;

async function open(view: string, row: string, action: string, latencyMs = 0): Promise<Page> {
  const page = await operator.view(view);
  await rowOf(page, row).waitFor();
  await addLatency(page, latencyMs);
  await rowOf(page, row).getByRole('button', { name: action }).press('Enter');
  return page;
}

async function device(username: string, claims: object, options: Parameters<typeof connect>[1] = {}) {
  await operator.api('PUT', `/users/${username}`, { password: 'secret', claims });
  return connect(url, { username, password: 'secret', protocolVersion: 5, reconnectPeriod: 0, ...options });
}

inBrowser.each([0, 300])('a refusal, with a latency of %i ms,', (latencyMs) => {
  const [A, B, C] = ['allow all user=x a/#', 'allow all user=x b/#', 'allow all user=x c/#'] as const;

  test('keeps an edited rule that was renumbered elsewhere, and the next attempt saves it', async () => {
    await store('pumps', [A, B, C]);
    const page = await open('access?of=rules', C, 'Edit…', latencyMs);
    await dialog(page)
      .getByLabel('Rule')
      .fill(`${C.slice(0, -1)}new`);
    await page.keyboard.press('Enter');
    await button(page, 'Save the rule').waitFor();
    await store('pumps', [B, C]);
    await button(page, 'Save the rule').click();
    await dialog(page).getByLabel('Number (2 to 3)').waitFor();
    await dialog(page).getByText('It was changed after you read it').waitFor();
    await button(page, 'Preview').click();
    await button(page, 'Save the rule').click();
    await shows(page, 'The rule was saved.');
    expect(await stored('pumps')).toEqual([B, 'allow all user=x c/new']);
    await rowOf(page, 'c/new').waitFor();
    expect(await focused(page)).not.toBe('body');
  });

  test('stays, with the text, when its row is gone', async () => {
    await operator.api('PUT', '/users/gone', { claims: { tenant: 'a' } });
    const page = await open('access', 'gone', 'Change the claims…', latencyMs);
    await page.keyboard.type('site=9\n');
    await operator.api('DELETE', '/users/gone');
    await button(page, 'Preview').click();
    await page.locator('tr', { hasText: 'gone' }).waitFor({ state: 'detached' });
    await dialog(page).getByText('was deleted after you read it').waitFor();
    expect(await dialog(page).getByLabel('Claims').inputValue()).toContain('site=9');
    await page.keyboard.press('Escape');
    await dialog(page).waitFor({ state: 'detached' });
    await eventually(async () => expect(await focused(page)).not.toBe('body'));
  });

  test('shows the claims that were set elsewhere, and survives a network failure', async () => {
    await operator.api('PUT', '/users/ann', { claims: { tenant: 'a' } });
    const page = await open('access', 'ann', 'Change the claims…', latencyMs);
    await dialog(page).getByLabel('Claims').fill('tenant=mine');
    await operator.api('PUT', '/users/ann', { claims: { tenant: 'other' } });
    await button(page, 'Preview').click();
    await shows(page, 'The claims of ann: tenant=other.');
    await shows(page, 'was changed after you read it');
    await button(page, 'Preview').click();
    await page.route(/users\/ann$/, (route) => route.abort(), { times: 1 });
    await button(page, 'Change the claims').click();
    await dialog(page).getByText('The server is not responding.').waitFor();
    await button(page, 'Preview').click();
    await button(page, 'Change the claims').click();
    await shows(page, 'ann has the claims tenant=mine');
  });
});

inBrowser('a preview', () => {
  test('of a password counts the queue of a clean session', async () => {
    const properties = { receiveMaximum: 1 };
    const slow = await device('slow', { tenant: 's' }, { properties, customHandleAcks: () => {} });
    const sender = await device('sender', { tenant: 's' });
    await slow.subscribeAsync('s/#', { qos: 1 });
    for (const n of [1, 2, 3]) await sender.publishAsync('s/x', `${n}`, { qos: 1 });
    const page = await open('access', 'slow', 'Set a password…');
    await page.keyboard.type('another');
    await page.keyboard.press('Enter');
    await shows(page, 'This would delete 2 queued messages');
    await page.keyboard.press('Enter'); // does not confirm
    expect([await barriers(page), slow.connected]).toEqual([[], true]);
    await page.keyboard.press('Escape');
    await eventually(async () => expect(await focused(page)).toBe('Set a password…'));
  });

  test('of claims counts the will that they deny, which is then recorded', async () => {
    const will = { topic: 'red/state', payload: Buffer.from('gone'), qos: 1, retain: false } as const;
    await device('valve', { tenant: 'red' }, { clientId: 'valve-1', will });
    const page = await open('access', 'valve', 'Change the claims…');
    await dialog(page).getByLabel('Claims').fill('tenant=blue');
    await button(page, 'Preview').click();
    await shows(page, 'This would delete 1 will');
    await button(page, 'Change the claims').click();
    await eventually(async () =>
      expect(JSON.stringify(await operator.api('GET', '/losses?all=true'))).toContain('$will/valve-1'),
    );
  });

  test("of claims counts the other customer's queued messages", async () => {
    const options = { ...DASHBOARD, clientId: 'mover-1' };
    const mover = await device('mover', { tenant: 'green' }, options);
    await mover.subscribeAsync('#', { qos: 1 });
    await mover.endAsync();
    await operator.api('POST', '/publish', { topic: 'gold/cmd', payload: 'open', qos: 1 });
    const page = await open('access', 'mover', 'Change the claims…');
    await dialog(page).getByLabel('Claims').fill('tenant=gold');
    await button(page, 'Preview').click();
    await shows(page, 'would let existing sessions get 1 queued message');
  });

  test('of a read-only role warns of a lockout only if no rule allows the user a topic', async () => {
    await device('ruled', { tenant: 'r' });
    const bare = await device('bare', {});
    expect((await operator.api('PUT', '/users/ruled?dryRun=true', { role: 'view' })).warnings).toBeUndefined();
    const page = await open('access', 'bare', 'Change the role…');
    await dialog(page).getByLabel('Role').selectOption('view');
    await button(page, 'Preview').click();
    await shows(page, '1 connection would be closed.');
    await shows(page, 'is refused unless an access rule allows it a topic');
    await button(page, 'Change the role').click();
    await eventually(() => expect(bare.connected).toBe(false));
  });

  test('of a ban names the ban that it replaces, counts the clients, and ends with an edit', async () => {
    await operator.api('POST', '/bans', { kind: 'client', value: 'thief', reason: 'stolen' });
    const client = await device('honest', { tenant: 'h' });
    const page = await operator.view('access?of=bans');
    await page.getByLabel('Value').fill('thief');
    await page.keyboard.press('Enter');
    await shows(page, 'would replace a permanent ban (stolen)');
    await page.getByLabel('Type').selectOption('address');
    await button(page, 'Add the ban').waitFor({ state: 'detached' });
    await page.getByLabel('Value').fill('0.0.0.0/0');
    await button(page, 'Ban…').click();
    await shows(page, '1 client is connected from there.');
    expect([await barriers(page), client.connected]).toEqual([[], true]);
    await rowOf(page, 'thief').getByRole('button').click();
    await shows(page, 'It has a permanent ban (stolen).');
    await button(page, 'Remove the ban').press('Enter');
    await rowOf(page, 'thief').waitFor({ state: 'detached' });
    expect(await focused(page)).not.toBe('body');
  });

  test('that arrives after an edit cannot be confirmed', async () => {
    const page = await operator.view('access');
    const held: (() => Promise<void>)[] = [];
    await page.route(/dryRun/, (route) => held.push(() => route.continue()), { times: 1 });
    await page.getByLabel('Name', { exact: true }).fill('first');
    await page.getByLabel('Password').fill('secret');
    await page.keyboard.press('Enter');
    await eventually(() => expect(held).toHaveLength(1));
    await page.getByLabel('Name', { exact: true }).fill('second');
    await Promise.all([page.waitForEvent('requestfinished', (one) => /dryRun/.test(one.url())), held[0]?.()]);
    await button(page, 'Add…').click();
    await shows(page, 'User second would be');
    expect(await userOf('second')).toMatchObject({ status: 404 });
  });

  test('of a rule names no deny rule that leaves the rest of the filter alone', async () => {
    await store('guest', ['deny all user=guest g/secret', 'allow all user=guest g/#']);
    await (await device('guest', {}, { clientId: 'guest-1' })).subscribeAsync('g/#', { qos: 1 });
    const page = await open('access?of=rules', 'allow all user=guest', 'Remove…');
    await shows(page, 'guest-1 would no longer be allowed to read g/#: no access rule allows it');
  });
});

inBrowser('the result of a form', () => {
  test('names a field of spaces', async () => {
    const page = await operator.view('access');
    await page.getByLabel('Name', { exact: true }).fill('  ');
    await page.keyboard.press('Enter');
    await shows(page, 'The field “Name” has only spaces.');
  });

  test('ends with the next change', async () => {
    await store('wide', ['allow all user=w w/#']);
    const page = await operator.view('access?of=rules');
    await page.getByLabel('Rule', { exact: true }).fill('deny all user=w w/x');
    await page.getByLabel('Append to rule set').fill('zz');
    await button(page, 'Add…').click();
    await button(page, 'Add the rule').click();
    await shows(page, 'was stored, but');
    await rowOf(page, 'deny all user=w w/x').getByRole('button', { name: 'Remove…' }).click();
    await button(page, 'Remove the rule').click();
    await shows(page, 'The rule was removed.');
    expect(await page.getByText('was stored, but').count()).toBe(0);
  });
});

inBrowser('paging on a slow network', () => {
  test('skips no page, keeps the focus, and shows the first row', async () => {
    const usernames = Array.from({ length: 170 }, (_, i) => `paged-${100 + i}`);
    await operator.api('POST', '/user-batches', { usernames, withoutPasswords: true, claims: { tenant: 'p' } });
    const page = await operator.view('access?q=paged');
    await rowOf(page, 'paged-100').waitFor();
    await addLatency(page, 600);
    await button(page, 'Next page').dblclick();
    await rowOf(page, 'paged-150').waitFor();
    await button(page, 'Previous page').focus();
    for (const key of ['Enter', 'Tab', 'Enter']) await page.keyboard.press(key);
    await page.getByText(/^Page \d/).waitFor();
    const number = Number((await page.getByText(/^Page \d/).textContent())?.slice(5));
    expect(await page.locator('tbody tr').first().textContent()).toContain(`paged-${50 + 50 * number}`);
    for (let next = number + 1; next <= 4; next++) {
      await page.locator('tbody tr').last().scrollIntoViewIfNeeded();
      await page.keyboard.press('Enter');
      const first = rowOf(page, `paged-${50 + 50 * next}`);
      await eventually(async () => expect((await first.boundingBox())?.y).toBeGreaterThan(0));
      expect(await focused(page)).toBe('Next page');
    }
    expect(await barriers(page)).toEqual([]);
  });
});
