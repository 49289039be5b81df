// The Users page, checked against a built server with stock clients.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import type { Browser } from 'playwright-core';
import { cleanUp, connect, DASHBOARD } from '../../e2e/src/clients.js';
import { eventually } from '../../e2e/src/eventually.js';
import { ServerProcess } from '../../e2e/src/server-process.js';
import { barriers, browserPath, launch } from '../src/browser.js';
import { button, logIn, type Operator, shows, slowDoubleClick } from '../src/built-server.js';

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
  const set = { 'mqtt.auth.anonymous': 'loopback', 'mqtt.acl.rules': `["allow all \${claim.tenant}/#"]` };
  server = new ServerProcess({ dataPath, set });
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

const userOf = (name: string) => operator.api('GET', `/users/${name}`);

async function openAction(name: string, action: string) {
  const page = await operator.view('access');
  const row = page.getByRole('row', { name: new RegExp(`^${name}`) });
  await row.getByRole('button', { name: action }).click();
  return { page, dialog: page.getByRole('dialog') };
}

inBrowser('the Users page', () => {
  test('warns before the first user, also after a double click, and never replaces a user', async () => {
    const page = await operator.view('access');
    await shows(page, 'No users yet');
    const fill = async () => {
      await page.getByLabel('Name', { exact: true }).fill('pump');
      await page.getByLabel('Password').fill('secret');
      await page.getByLabel('Claims').fill('tenant = a\n');
    };
    await fill();
    await slowDoubleClick(page, 'Add…', () => shows(page, 'clients that send an unknown user name are refused'));
    expect(await userOf('pump')).toMatchObject({ status: 404 });
    await button(page, 'Add the user').click();
    await page.getByRole('row', { name: /^pump.*tenant=a/ }).waitFor();
    await fill();
    await button(page, 'Add…').click();
    await shows(page, 'User pump exists. Choose another name');
  });

  test('shows what other claims would delete, and then closes the connections', async () => {
    const login = { username: 'pump', password: 'secret', protocolVersion: 5, reconnectPeriod: 0 } as const;
    const away = await connect(url, { ...DASHBOARD, ...login });
    await away.subscribeAsync('a/#', { qos: 1 });
    await away.endAsync();
    const online = await connect(url, login);
    await online.publishAsync('a/x', '1', { qos: 1 });
    const { page, dialog } = await openAction('pump', 'Change the claims…');
    await dialog.getByLabel('Claims').fill('tenant=b');
    await slowDoubleClick(page, 'Preview', () => shows(page, '1 queued message'));
    expect(await barriers(page)).toEqual([]);
    expect(await userOf('pump')).toMatchObject({ claims: { tenant: 'a' } });
    await button(page, 'Change the claims').click();
    await shows(page, 'pump has the claims tenant=b');
    await eventually(() => expect(online.connected).toBe(false));
  });

  test('does not recreate a user that was deleted meanwhile', async () => {
    await operator.api('PUT', '/users/gone', { claims: { tenant: 'a' } });
    const { page, dialog } = await openAction('gone', 'Set a password…');
    await dialog.getByLabel('Password').fill('again');
    await button(page, 'Preview').click();
    await button(page, 'Set the password').waitFor();
    await page.route(/api\/v2\/users\?/, () => {}); // the list stays as it is
    await operator.api('DELETE', '/users/gone');
    await button(page, 'Set the password').click();
    await shows(page, 'was deleted after you read it');
    expect(await userOf('gone')).toMatchObject({ status: 404 });
  });

  test.each([
    ['Change the role…', 'Change the role'],
    ['Change the claims…', 'Change the claims'],
    ['Remove…', 'Remove the user'],
  ])('"%s" does not overwrite a newer change', async (action, verb) => {
    await operator.api('PUT', '/users/ann', { claims: { tenant: 'a' } });
    const { page } = await openAction('ann', action);
    if (action !== 'Remove…') await button(page, 'Preview').click();
    await button(page, verb).click({ trial: true });
    await operator.api('PUT', '/users/ann', { role: 'view', claims: { tenant: 'b' } });
    await button(page, verb).click();
    await shows(page, 'was changed after you read it');
    expect(await userOf('ann')).toMatchObject({ role: 'view', claims: { tenant: 'b' } });
  });

  test('says that a user is removed', async () => {
    const { page } = await openAction('ann', 'Remove…');
    await button(page, 'Remove the user').click();
    await shows(page, 'User ann removed');
  });
});

inBrowser('a confirmation on a phone', () => {
  test('has its field below its question', async () => {
    await operator.api('POST', '/users', { username: 'narrow', password: 'a long password 123' });
    const { page, dialog } = await openAction('narrow', 'Set a password…');
    await page.setViewportSize({ width: 390, height: 800 });
    const question = await dialog.getByText('Set a new password').boundingBox();
    const field = await dialog.getByLabel('Password').boundingBox();
    expect(field?.x).toBe(question?.x);
  });
});
