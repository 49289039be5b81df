import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Browser, Page } from 'playwright-core';
import { barriers, browserPath, launch, open } from '../src/browser.js';
import { RUNNING_BACKUP } from '../src/fixed-responses.js';
import { buildPages, builtScript, type SceneServer, startSceneServer } from '../src/scene-server.js';

const path = browserPath();
if (!path) process.stderr.write('no Chromium on the PATH: the tests of the dashboard in a browser are skipped\n');
const inBrowser = path ? describe : describe.skip;

let server: SceneServer;
let browser: Browser;
beforeAll(async () => {
  if (!path) return;
  buildPages();
  server = await startSceneServer();
  browser = await launch(path);
});
afterAll(async () => {
  await browser?.close();
  await server?.close();
});

const VIEWS = [
  ['#/overview', 'Publishers and subscribers'],
  ['#/topics?name=garden/north/temperature', 'Pin this chart'],
  ['#/topics?name=plant/line-1/press-1/state', 'changes are underlined'],
  ['#/clients', 'sensor-3'],
  ['#/clients?id=app-9', 'in flight'],
  ['#/streams?group=lake', 'More messages'],
  ['#/events', 'its queue is full'],
  ['#/watch', '1 h 30 min, configured'],
  ['#/why?client=app-9&action=receive&topic=garden', 'What to do'],
  ['#/traces?id=trace-1', 'CONNACK'],
  ['#/access', 'meters'],
  ['#/access?of=rules', 'deny all plant/secret/#'],
  ['#/access?of=bans', 'sensor-99'],
  ['#/access?of=tokens', 'grafana'],
  ['#/access?of=changes', 'drained node 2'],
  ['#/nodes', 'data_path'],
  ['#/queues?name=$share/audit/jobs/%23', 'about 12,400'],
  ['#/queues?job=job-1', 'Retry this job'],
  ['#/bridges', 'retrying in'],
  ['#/quotas', 'pump <b>7</b>'],
  ['#/losses', 'the session expired'],
  ['#/backups', 'Stored in'],
] as const;

inBrowser('each page', () => {
  const inBothThemes = (width: number) => (['light', 'dark'] as const).map((theme) => ({ width, theme }));
  const looks = [...inBothThemes(360), { width: 768, theme: 'light' } as const, ...inBothThemes(1280)];
  test.each(looks)('is accessible at $width pixels, $theme', async (look) => {
    server.show('garden');
    const { page, faults } = await open(browser, server.url, look);
    const found: Record<string, string[]> = {};
    for (const [view, text] of VIEWS) {
      await page.goto(`${server.url}/${view}`);
      await page.getByText(text).first().waitFor();
      const hasOverflow = await page.evaluate(() =>
        [document.documentElement, ...document.querySelectorAll('main')].some(
          (one) => one.scrollWidth > window.innerWidth,
        ),
      );
      found[view] = [...(await barriers(page)), ...(hasOverflow ? ['the page is wider than the window'] : [])];
    }
    expect(found).toEqual(Object.fromEntries(VIEWS.map(([view]) => [view, []])));
    expect(faults).toEqual([]);
    await page.context().close();
  });
});

inBrowser('the dashboard', () => {
  const desk = { width: 1280, theme: 'light' } as const;

  test('uses only /api/v2', () => {
    expect(new Set(builtScript().match(/\/api\/v\d+/g))).toEqual(new Set(['/api/v2']));
  });

  test.each([
    ['nobody', '#/overview', "robust-server publish hello/world 'it works'"],
    ['garden', '#/nodes', 'robust-server journal set-replication-factor 3'],
    ['garden', '#/nodes', 'robust-server config print'],
  ] as const)('in the scene %s, a command of %s names the configuration file', async (scene, view, command) => {
    server.show(scene);
    const { page } = await open(browser, server.url, desk);
    await page.goto(`${server.url}/${view}`);
    // The flags come with the overview, which may arrive after the command is shown.
    await page.getByText(`${command} --config /etc/robustmq/robust-server.toml`, { exact: true }).waitFor();
    await page.context().close();
  });

  test('renders names as text, whatever they contain', async () => {
    server.show('odd-names');
    const { page, faults } = await open(browser, server.url, desk);
    await page.goto(`${server.url}/#/clients`);
    await page.getByRole('link', { name: 'thermostat <b>' }).click();
    await page.locator('h1 bdi').getByText('thermostat <b>7</b><script>alert(1)</script>', { exact: true }).waitFor();
    await page.goto(`${server.url}/#/topics`);
    await page.getByRole('treeitem', { name: '<img src=x' }).click();
    await page.getByRole('treeitem', { name: '%2F' }).waitFor();
    expect(faults).toEqual([]);
    await page.context().close();
  });

  test('shows a dead letter as text, and acts on exactly the chosen ones', async () => {
    server.show('garden');
    const { page, faults } = await open(browser, server.url, desk);
    const act = async (verb: string, what: string) => {
      await page.getByRole('button', { name: `${verb} ${what}…` }).click();
      const [response] = await Promise.all([
        page.waitForResponse(new RegExp(`workers/${verb}$`, 'i')),
        page.getByRole('button', { name: verb, exact: true }).click(),
      ]);
      await page.getByRole('form', { name: 'Confirm' }).waitFor({ state: 'detached' });
      return response.request().postDataJSON();
    };
    await page.goto(`${server.url}/#/`);
    await page.getByRole('link', { name: 'Review the failed jobs' }).click();
    await page.getByRole('cell', { name: '<i>timed out</i>' }).waitFor();
    await page.getByRole('cell', { name: '<b>no such address</b>' }).first().waitFor();
    await page.getByRole('link', { name: 'job-1' }).click();
    await page.getByText('<img src=x onerror=alert(1)>').waitFor();
    expect(await act('Retry', 'this job')).toEqual({ ids: ['job-1'] });
    await page.getByLabel('Select job-2').check();
    expect(await act('Dismiss', '1 selected')).toEqual({ ids: ['job-2'], beforeOffset: 7 });
    expect(await act('Retry', 'all')).toEqual({ all: true });
    await page.getByLabel('Topic or filter').fill('jobs/mail');
    await page.keyboard.press('Enter');
    expect(await act('Dismiss', 'all matching')).toEqual({ topicFilter: 'jobs/mail', beforeOffset: 7 });
    expect(faults).toEqual([]);
    await page.context().close();
  });

  test('finds one of 100,000 clients, and renders only the visible rows', async () => {
    server.show('crowd');
    const { page } = await open(browser, server.url, desk);
    await page.goto(`${server.url}/#/clients`);
    await page.getByText('99,999 connected').waitFor();
    expect(await page.locator('tbody tr').count()).toBeLessThan(100);
    await page.getByRole('link', { name: 'app-9' }).focus();
    for (let row = 0; row < 3; row++) await page.keyboard.press('PageDown');
    await page.locator('tr[data-row="45"]:focus-within').waitFor();
    await page.keyboard.press('/');
    await page.keyboard.type('meter-054321');
    await page.getByText('1 client found').waitFor();
    await page.context().close();
  });

  test('keeps the labels of the flow diagram clear of its bands on a phone', async () => {
    server.show('garden');
    const { page } = await open(browser, server.url, { width: 360, theme: 'light' });
    await page.goto(server.url);
    const label = page.locator('.flow small', { hasText: 'offline, up to 812 queued' });
    expect(await label.evaluate((one) => getComputedStyle(one).backgroundColor)).toBe('rgb(255, 255, 255)');
    await page.context().close();
  });

  test("shows a queue's whole name in the flow diagram", async () => {
    server.show('garden');
    const { page } = await open(browser, server.url, desk);
    await page.goto(server.url);
    const name = page.locator('.flow bdi[title="queue workers"]');
    expect(await name.textContent()).toBe('queue workers');
    expect(await name.evaluate((one) => one.scrollWidth <= one.clientWidth)).toBe(true);
    await page.context().close();
  });

  test("Streams opens on the user's stream instead of the dead letters", async () => {
    server.show('garden');
    const { page } = await open(browser, server.url, desk);
    await page.route('**/api/v2/streams?*', async (route) => {
      const list = await (await route.fetch()).json();
      const [garden, plant] = list.items;
      const items = [{ ...garden, name: 'refused', topicFilter: '$refused/#' }, { ...garden, state: 'removed' }, plant];
      await route.fulfill({ json: { ...list, items } });
    });
    await page.goto(`${server.url}/#/streams`);
    expect(await page.locator('td a[aria-current="true"]').first().textContent()).toBe('plant');
    await page.unrouteAll({ behavior: 'wait' }); // closing would fail a fetch that is in progress
    await page.context().close();
  });

  test('shows problems and their remedies first', async () => {
    server.show('silent-node');
    const { page } = await open(browser, server.url, desk);
    await page.goto(server.url);
    const problem = page.getByRole('region', { name: 'Problems' });
    await problem.getByText('Node 3 is unreachable since 02:14.').waitFor();
    await problem.getByRole('button', { name: 'What to do' }).click();
    await problem.getByText('ssh 10.1.0.13').waitFor();
    await page.context().close();
  });

  test('names an unresponsive node above each page, and does not deny what it may hold', async () => {
    server.show('silent-node');
    const { page, faults } = await open(browser, server.url, desk);
    for (const [view] of VIEWS) {
      await page.goto(`${server.url}/${view}`);
      await page.locator('main > :first-child').getByText('No response from node 3').waitFor();
    }
    await page.goto(`${server.url}/#/clients?q=no-such-client`);
    await page.getByText('It is unknown whether there are such clients. No response from node 3').waitFor();
    expect(await page.getByText('No client matches').count()).toBe(0);
    expect(faults).toEqual([]);
    await page.context().close();
  });

  test('leads from the overview to the silent topics, and forgets one', async () => {
    server.show('silent-node');
    const { page, faults } = await open(browser, server.url, desk);
    await page.goto(server.url);
    await page.getByRole('link', { name: 'Watch 3 silent' }).waitFor();
    await page.getByRole('region', { name: 'Problems' }).getByRole('link', { name: 'Show topics' }).click();
    const row = page.locator('.row', { has: page.getByRole('link', { name: 'garden/north/valve' }) });
    await row.getByText('silent for 5 h 12 min; usual interval 30 s, longest gap 2 min').waitFor();
    await row.getByRole('button', { name: 'Forget…' }).click();
    await page.getByText('The alarms and learned limits of 1 topic would be deleted.').waitFor();
    const sent = page.waitForRequest((request) => request.method() === 'DELETE');
    await page.getByRole('button', { name: 'Forget', exact: true }).click();
    expect((await sent).url()).toMatch(/watched-topics\?topicFilter=garden%2Fnorth%2Fvalve$/);
    expect(faults).toEqual([]);
    await page.context().close();
  });

  test("shows the alarm, the last message and its publisher on a silent topic's page", async () => {
    server.show('garden');
    const { page, faults } = await open(browser, server.url, desk);
    await page.goto(`${server.url}/#/topics?name=garden%2Fnorth%2Fvalve`);
    await page
      .getByRole('region', { name: 'Alarm' })
      .filter({ hasText: /silent for 5 h 12 min.*Last published .+ by \S/s })
      .waitFor();
    expect(faults).toEqual([]);
    await page.context().close();
  });

  test('renders the names of silent topics as text, within the width of a phone', async () => {
    server.show('odd-names');
    const { page, faults } = await open(browser, server.url, { width: 360, theme: 'dark' });
    await page.goto(`${server.url}/#/watch`);
    await page.getByRole('button', { name: 'Forget…' }).nth(1).click();
    await page.getByText('would be deleted.').waitFor();
    for (const name of ['<script>alert(1)</script>', '<img src=x onerror=alert(1)>', 'invoice\\u202efdp.exe'])
      await page.locator('main', { hasText: name }).waitFor();
    expect(await page.locator('main').evaluate((main) => main.scrollWidth)).toBeLessThanOrEqual(360);
    expect(faults).toEqual([]);
    await page.context().close();
  });

  test('puts each description below its silent topic on a phone, also a short one', async () => {
    server.show('garden');
    const { page } = await open(browser, server.url, { width: 360, theme: 'light' });
    await page.route('**/api/v2/silent-topics?*', async (route) => {
      const text = await (await route.fetch()).text();
      await route.fulfill({ json: JSON.parse(text.replaceAll('usual interval 30 s, ', '')) });
    });
    await page.goto(`${server.url}/#/watch`);
    const cells = page.locator('.silence section:not(.watched) > .row > :nth-child(-n+2)');
    await cells.first().waitFor();
    expect(new Set(await cells.evaluateAll((all) => all.map((one) => one.getBoundingClientRect().left))).size).toBe(1);
    await page.unrouteAll({ behavior: 'wait' }); // closing would fail a fetch that is in progress
    await page.context().close();
  });

  test('previews the affected clients before a rule is added or removed', async () => {
    server.show('garden');
    const { page, faults } = await open(browser, server.url, desk);
    await page.goto(`${server.url}/#/access?of=rules`);
    const effect = page.getByText('hub would no longer be allowed to read garden/#.');
    await page.getByRole('button', { name: 'Remove…' }).first().click();
    await effect.waitFor();
    await page.getByRole('button', { name: 'Cancel' }).click();
    await effect.waitFor({ state: 'detached' });
    await page.getByLabel('Rule', { exact: true }).fill('deny all garden/#');
    await page.keyboard.press('Enter');
    await effect.waitFor();
    expect(await barriers(page)).toEqual([]);
    await page.getByRole('button', { name: 'Add the rule' }).click();
    await effect.waitFor({ state: 'detached' });
    expect(faults).toEqual([]);
    await page.context().close();
  });

  test('can be used with the keyboard alone: search, tree, publish', async () => {
    server.show('garden');
    const { page } = await open(browser, server.url, desk);
    await page.goto(server.url);
    await page.getByText('Publishers and subscribers').first().waitFor();
    await page.keyboard.press('g');
    await page.keyboard.press('t');
    await page.getByRole('treeitem', { name: 'valve' }).waitFor(); // small branches expand automatically
    await page.getByRole('treeitem', { name: 'garden' }).press('ArrowLeft');
    await page.getByRole('treeitem', { name: 'north' }).waitFor({ state: 'detached' });
    await page.keyboard.press('ArrowRight');
    await page.getByRole('treeitem', { name: 'north' }).waitFor();
    for (const key of ['ArrowRight', 'ArrowDown', 'Enter']) await page.keyboard.press(key);
    await page.getByRole('heading', { name: 'humidity' }).waitFor();
    await page.getByRole('button', { name: 'Publish' }).press('Enter');
    await page.getByLabel('Message').fill('60');
    await page.locator('form.form').getByRole('button', { name: 'Publish' }).press('Enter');
    await page.getByText('Delivered to 1 client, queued for 1.').waitFor();
    await page.context().close();
  });

  test('pins a chart until it is removed, using the keyboard', async () => {
    server.show('garden');
    const { page, faults } = await open(browser, server.url, desk);
    await page.goto(`${server.url}/#/topics?name=garden/north/temperature`);
    await page.getByRole('button', { name: 'Pin this chart' }).press('Enter');
    await page.getByRole('button', { name: 'Pinned' }).waitFor();
    await page.goto(`${server.url}/#/topics?name=plant/line-1/press-1/state`);
    await page.getByRole('button', { name: 'pressure.bar' }).press('Enter');
    await page.getByRole('button', { name: 'Pin this chart' }).press('Enter');
    await page.getByRole('button', { name: 'Pinned' }).waitFor();
    await page.goto(`${server.url}/#/topics`);
    await page.reload();
    await page.getByRole('img', { name: /^pressure.bar: between/ }).waitFor();
    await page.getByRole('button', { name: 'Remove the chart of garden/north/temperature' }).press('Enter');
    await page.keyboard.press('Enter'); // the other chart has the focus now
    await page.getByText('Pinned charts').waitFor({ state: 'detached' });
    await page.reload();
    await page.getByText('Values in expanded branches').waitFor();
    expect(await page.getByText('Pinned charts').count()).toBe(0);
    expect(faults).toEqual([]);
    await page.context().close();
  });
});

inBrowser('the everyday jobs', () => {
  const desk = { width: 1280, theme: 'light', timezoneId: 'Europe/Berlin' } as const;
  const asRole = (page: Page, role: string) =>
    page.route('**/api/v2/whoami', (route) => route.fulfill({ json: { username: 'tom', role } }));

  test('a queue is paged on a phone, its payloads stay text, and its deletion is previewed', async () => {
    server.show('odd-names');
    const { page, faults } = await open(browser, server.url, { width: 360, theme: 'dark' });
    await page.goto(`${server.url}/#/clients?id=..`);
    const queue = page.getByRole('region', { name: 'Queue' });
    await queue.getByText('binary, 4 bytes').click();
    await queue.getByText('ff0010fe').waitFor();
    await queue.getByText('<script>alert(1)</script>').click();
    await queue.locator('pre').getByText('<script>alert(1)</script>', { exact: true }).waitFor();
    await queue.getByRole('button', { name: 'More messages' }).click();
    await queue.locator('summary').nth(19).waitFor();
    expect(await queue.evaluate((one) => one.scrollWidth)).toBeLessThanOrEqual(360);
    await page.getByRole('button', { name: 'Delete session…' }).click();
    await page.getByText('812 queued messages would be deleted.').waitFor();
    expect([await barriers(page), faults]).toEqual([[], []]);
    await page.context().close();
  });

  test('a disconnect, a ban and a reload show what they delete before they are sent', async () => {
    server.show('garden');
    const { page, faults } = await open(browser, server.url, desk);
    const changes: string[] = [];
    page.on('request', (request) => {
      const url = request.url();
      if (request.method() !== 'GET' && /clients|bans|reload/.test(url) && !url.includes('dryRun')) changes.push(url);
    });
    for (const [view, name, loss] of [
      ['clients?id=app-9', 'Disconnect…', '40 queued'],
      ['clients?id=app-9', 'Ban…', '41 queued'],
      ['nodes', 'Reload configuration…', '42 stored'],
    ] as const) {
      await page.goto(`${server.url}/#/${view}`);
      await page.getByRole('button', { name }).click();
      await page.getByText(loss).waitFor();
      await page.keyboard.press('Escape');
    }
    await page.goto(`${server.url}/#/access?of=bans`);
    await page.getByLabel('Value').fill('app-9');
    await page.getByRole('button', { name: 'Ban…' }).click();
    await page.getByText('41 queued').waitFor();
    expect([changes, faults]).toEqual([[], []]);
    await Promise.all([page.waitForResponse(/bans$/), page.getByRole('button', { name: 'Add the ban' }).click()]);
    expect(changes).toHaveLength(1);
    await page.context().close();
  });

  test('a change whose preview fails cannot be confirmed', async () => {
    server.show('garden');
    const { page } = await open(browser, server.url, desk);
    await page.route('**/sessions/*', (route) => route.fulfill({ status: 503, json: { detail: 'Node 2 is down.' } }));
    await page.goto(`${server.url}/#/clients?id=logger`);
    await page.getByRole('button', { name: 'Delete session…' }).click();
    await page.getByText('Node 2 is down.').waitFor();
    expect(await page.getByRole('dialog').getByRole('button').allTextContents()).toEqual(['Preview', 'Cancel']);
    await page.context().close();
  });

  test('a stream is browsed from an offset or a local time, with the read role only', async () => {
    server.show('garden');
    const { page, faults } = await open(browser, server.url, desk);
    await page.goto(`${server.url}/#/streams`);
    await page.getByText('A change is pending on node 1 (add logs)').waitFor();
    await page
      .getByRole('row', { name: /^plant/ })
      .filter({ hasText: /about 23.4 KiB.*30 days or 1.0 GiB/ })
      .waitFor();
    await page.getByRole('link', { name: 'plant' }).click();
    await page.getByLabel('Start at').selectOption('offset');
    await page.getByRole('spinbutton', { name: 'Offset' }).fill('57');
    await page.keyboard.press('Enter');
    await page.waitForURL(/#.*57/);
    await page.reload();
    await page.locator('.messages summary').nth(2).waitFor();
    expect(await page.locator('.message-label').allTextContents()).toEqual(['57', '58', '59']);
    await page.getByLabel('Start at').selectOption('time');
    await page.getByLabel('Time (Europe/Berlin)').fill('2026-11-24T14:00');
    const [request] = await Promise.all([
      page.waitForRequest(/time=/),
      page.getByRole('button', { name: 'Show' }).click(),
    ]);
    expect(decodeURIComponent(request.url())).toMatch(
      /streams\/plant\/messages\?order=asc&time=2026-11-24T13:00:00.000Z&limit/,
    );
    await asRole(page, 'view');
    await page.reload();
    await page.getByText('Viewing messages requires the read role.').waitFor();
    expect(faults).toEqual([]);
    await page.context().close();
  });

  test('a Kafka consumer group shows its lag, and is reset after a preview unless it has members', async () => {
    server.show('garden');
    const { page, faults } = await open(browser, server.url, desk);
    await page.goto(`${server.url}/#/streams`);
    await page.getByRole('link', { name: /<b>clickhouse/ }).click();
    await page.getByText('To reset or delete the group, stop its consumers.').waitFor();
    await page.getByRole('link', { name: 'lake' }).click();
    await page
      .getByRole('row', { name: /^lake/ })
      .filter({ hasText: /plant01\d min/ })
      .waitFor();
    await page.getByLabel('Reset to').selectOption('offset');
    await page.getByLabel('New offset').fill('7');
    await page.getByRole('button', { name: 'Reset…' }).click();
    await page.getByText('would resume at offset 7').waitFor();
    const [request] = await Promise.all([
      page.waitForRequest(/groups\/lake\/reset$/),
      page.getByRole('button', { name: 'Reset offsets' }).click(),
    ]);
    expect(request.postDataJSON()).toEqual({ stream: 'plant', to: 7 });
    expect(faults).toEqual([]);
    await page.context().close();
  });

  test('a watched topic is found with its limit', async () => {
    server.show('garden');
    const { page } = await open(browser, server.url, desk);
    await page.goto(`${server.url}/#/watch`);
    await page.getByLabel('Find a watched topic').fill('valve');
    await page.getByText(/^1 topic, including/).waitFor();
    await page
      .locator('.watched tbody tr')
      .filter({ hasText: /valvewatched1 h 30 min, configured/ })
      .waitFor();
    await page.context().close();
  });

  test('the Nodes page shows usage, fault tolerance, the leader and replication', async () => {
    server.show('garden');
    const { page, faults } = await open(browser, server.url, desk);
    await page.goto(`${server.url}/#/nodes`);
    await page.getByRole('region', { name: 'Metadata' }).getByRole('row', { name: 'node 2 healthy leader' }).waitFor();
    await page.getByText('only 2 of their 3 replicas available. 4 segments are under-replicated.').waitFor();
    await page.getByRole('row', { name: /node 2 .* 0.25 cores 200/ }).waitFor();
    await page.getByText('tolerates no node failure, limited by message replicas').waitFor();
    expect(faults).toEqual([]);
    await page.context().close();
  });

  test('the Nodes page shows the revision of each broker, and the history', async () => {
    server.show('silent-node');
    const { page } = await open(browser, server.url, desk);
    await page.goto(`${server.url}/#/nodes`);
    for (const name of [
      'node 1 revision 3 in effect',
      'node 2 revision 3 awaits a restart for mqtt.auth.order',
      'node 4 revision 2 lacks revision 3',
      /^revision 3 \(current\) .* ann rollback to revision 1: mqtt.auth.order$/,
    ])
      await page.getByRole('region', { name: 'Cluster configuration' }).getByRole('row', { name }).waitFor();
    await page.getByRole('region', { name: 'Cluster configuration' }).getByText('No response from node 3.').waitFor();
    await page.context().close();
  });

  test('a queue without workers is marked, and its backlog is charted from zero', async () => {
    server.show('silent-node');
    const { page, faults } = await open(browser, server.url, desk);
    await page.goto(server.url);
    await page.getByText('2 dead letters').waitFor();
    expect(await page.getByText(/no worker/i).count()).toBe(0);
    await page.route('**/api/v2/queue-problems', async (route) => {
      const withoutWorkers = { queues: [{ name: 'workers', jobs: 329, jobsAreEstimated: false }], hasMore: false };
      await route.fulfill({ json: { ...(await (await route.fetch()).json()), withoutWorkers } });
    });
    await page.reload();
    await page.getByRole('link', { name: 'Queues no workers' }).waitFor();
    await page.getByText('No worker is connected for 329 jobs in the queue workers.').getByRole('link').click();
    const chart = page.getByRole('img', { name: /^Backlog: between 50 and 900/ });
    await chart.waitFor();
    expect(await chart.locator('g text').allTextContents()).toEqual(['0', '500', '1,000']);
    await page.getByRole('button', { name: '1 day' }).click();
    await page.getByRole('img', { name: /^Backlog: .* now 3000/ }).waitFor();
    expect([await barriers(page), faults]).toEqual([[], []]);
    await page.unrouteAll({ behavior: 'wait' }); // closing would fail a fetch that is in progress
    await page.context().close();
  });

  test('losses are marked until they are confirmed', async () => {
    server.show('garden');
    const { page } = await open(browser, server.url, desk);
    await page.route('**/losses/confirm*', async (route, request) => {
      if (!request.url().includes('dryRun'))
        await page.route('**/losses?*', (list) => list.fulfill({ json: { items: [] } }));
      await route.fulfill({ json: { message: 'One loss.', wouldDelete: {} } });
    });
    await page.goto(server.url);
    await page.getByText('1 unconfirmed loss.').getByRole('link').click();
    await page.getByRole('link', { name: 'Losses 1 unconfirmed' }).waitFor();
    await page.getByRole('button', { name: 'Confirm all…' }).click();
    await page.getByRole('button', { name: 'Confirm the losses' }).click();
    await page.getByRole('link', { name: 'Losses', exact: true }).waitFor();
    await page.context().close();
  });

  test('the overview has axes, and offers to delete a backlog only on request', async () => {
    server.show('garden');
    const { page } = await open(browser, server.url, desk);
    await page.goto(server.url);
    await page.getByText('Reconnect its client, or let it catch up.').waitFor();
    const axes = page.locator('.figure', { hasText: 'Messages in' }).locator('.plot span span');
    const time = expect.stringMatching(/\d\d:\d\d$/);
    expect(await axes.allTextContents()).toEqual(['20k', '0', time, time]);
    const command = page.getByText('clients delete');
    expect(await command.isVisible()).toBe(false);
    await page.getByText('If the messages are not needed').click();
    await command.waitFor();
    await page.context().close();
  });

  test.each(['fails', 'hangs'])('the Nodes page marks stale data when a request %s', async (fault) => {
    server.show('garden');
    const { page } = await open(browser, server.url, desk);
    await page.goto(`${server.url}/#/nodes`);
    const metadata = page.getByRole('region', { name: 'Metadata' });
    await metadata.getByRole('row', { name: 'node 2 healthy' }).waitFor();
    await page.route('**/cluster/members*', (route) => fault === 'fails' && route.fulfill({ status: 503 }));
    await metadata.getByText('Stale: this is the state at').waitFor();
    await metadata
      .getByRole('table')
      .filter({ hasNotText: /healthy|Make leader/ })
      .waitFor();
    await page.context().close();
  });

  test('the Backups page starts a backup, and explains a missing location', async () => {
    server.show('garden');
    const { page, faults } = await open(browser, server.url, desk);
    await page.goto(`${server.url}/#/backups`);
    await page.getByRole('button', { name: 'Back up now…' }).click();
    await page.getByText('A backup would be created in /var/backups/robustmq.').waitFor();
    // The page polls the status, and would remove the button if the backup ran before the click.
    await page.route('**/api/v2/backups', async (start) => {
      await page.route('**/backups/status', (route) => route.fulfill({ json: { latestRun: RUNNING_BACKUP } }));
      await start.fallback();
    });
    const [request] = await Promise.all([
      page.waitForRequest('**/api/v2/backups'),
      page.getByRole('button', { name: 'Start the backup' }).click(),
    ]);
    expect([request.method(), request.postDataJSON()]).toEqual(['POST', {}]);
    await page.getByText('A backup is running on plant-1: 2.0 KiB copied so far.').waitFor();
    await page.route('**/backups?*', (route) =>
      route.fulfill({ json: { items: [], respondingNodeId: 1, warnings: [] } }),
    );
    await page.reload();
    await page.getByText('location = "/var/backups/robustmq"').waitFor();
    expect(faults).toEqual([]);
    await page.context().close();
  });

  test('a new API token is shown once', async () => {
    server.show('garden');
    const { page } = await open(browser, server.url, desk);
    await page.goto(`${server.url}/#/access?of=tokens`);
    await page.getByLabel('Name').fill('ci');
    const [request] = await Promise.all([page.waitForRequest('**/api/v2/api-tokens'), page.keyboard.press('Enter')]);
    expect(request.postDataJSON()).toEqual({ name: 'ci', role: 'view', expiresAt: expect.stringMatching(/Z$/) });
    await page.getByText('the-secret').waitFor();
    await page.context().close();
  });
});

inBrowser('a rewind', () => {
  const REWIND = /\/rewind(\?|$)/;

  test.each([
    { width: 360, theme: 'dark' },
    { width: 1280, theme: 'light' },
  ] as const)('is previewed as text and then confirmed, at $width pixels', async (look) => {
    server.show('odd-names');
    const id = 'thermostat <b>7</b><script>alert(1)</script>';
    const { page, faults } = await open(browser, server.url, { ...look, timezoneId: 'Europe/Berlin' });
    const sent: unknown[] = [];
    page.on('request', (request) => {
      const { clientId, dryRun } = Object.fromEntries(new URL(request.url()).searchParams);
      if (REWIND.test(request.url())) sent.push({ id: clientId, ...request.postDataJSON(), dryRun: dryRun === 'true' });
    });
    await page.goto(`${server.url}/#/clients?${new URLSearchParams({ id })}`);
    const confirm = page.getByRole('button', { name: 'Rewind…' });
    await page.getByLabel('From (Europe/Berlin)').fill('2h');
    await page.keyboard.press('Enter');
    await confirm.waitFor();
    const preview = page.locator('.rewind .result');
    await preview
      .filter({ hasText: /invoice\\u202efdp\/<b>.*From 2026-11-24 14:00:00 UTC\+01:00.*<img src=x/ })
      .waitFor();
    expect(await preview.evaluate((one) => one.scrollWidth <= Math.min(one.clientWidth, innerWidth))).toBe(true);
    expect(await barriers(page)).toEqual([]);
    await page.keyboard.type('30m');
    await confirm.waitFor({ state: 'detached' });
    await page.keyboard.press('Enter');
    await confirm.click();
    await page.getByRole('button', { name: 'Rewind client' }).dblclick();
    await page.getByText('It is rewound.').waitFor();
    await confirm.waitFor({ state: 'detached' });
    expect(sent).toEqual([
      { id, timeZone: 'Europe/Berlin', from: '2h', dryRun: true },
      { id, timeZone: 'Europe/Berlin', from: '2h30m', dryRun: true },
      { id, timeZone: 'Europe/Berlin', from: '2026-11-24T14:00:00+01:00', dryRun: false },
    ]);
    expect(faults).toEqual([]);
    await page.context().close();
  });

  test('sends the stream of an offset, shows a refusal, and is offered only to operators', async () => {
    server.show('garden');
    const { page } = await open(browser, server.url, { width: 1280, theme: 'light' });
    await page.route(REWIND, (route) =>
      route.fulfill({ status: 409, json: { detail: `No stream ${route.request().postDataJSON().stream}.` } }),
    );
    await page.goto(`${server.url}/#/clients?id=hub`);
    await page.getByLabel('From (').fill('offset-7');
    await page.getByLabel('Stream (optional)').fill('<i>');
    await page.getByRole('button', { name: 'Preview' }).click();
    await page.getByText('No stream <i>.').waitFor();
    await page.route('**/api/v2/whoami', (route) => route.fulfill({ json: { username: 'tom', role: 'read' } }));
    await page.reload();
    await page.getByRole('heading', { name: 'Subscriptions' }).waitFor();
    expect(await page.getByRole('heading', { name: 'Rewind' }).count()).toBe(0);
    await page.context().close();
  });
});

inBrowser('a page that is not live', () => {
  const LIVE = '**/api/v2/events/stream?*';
  const opened = async (view = ''): Promise<Page> => {
    server.show('garden');
    const { page } = await open(browser, server.url, { width: 1280, theme: 'light' });
    await page.clock.install();
    await page.goto(`${server.url}/${view}`);
    await page.getByRole('navigation').getByText('Live').waitFor();
    return page;
  };
  const refusal = (status: number, code: string, detail: string) => ({ status, json: { status, code, detail } });

  test.each([
    ['its stream ends', { contentType: 'text/event-stream', body: 'event: end\ndata: {"message":""}\n\n' }],
    ['a request is refused', refusal(401, 'UNAUTHENTICATED', 'You are not logged in.')],
  ])('shows the login form when %s, and then the same view again', async (_when, response) => {
    const page = await opened();
    await page.route(LIVE, (route) => route.fulfill(response), { times: 1 });
    await page.getByRole('link', { name: 'All events' }).click();
    await page.getByText('You were logged out').waitFor();
    await page.getByLabel('Name').fill('ann');
    await page.getByLabel('Password').fill('secret');
    await Promise.all([page.waitForEvent('load'), page.keyboard.press('Enter')]);
    await page.getByRole('heading', { name: 'Events', level: 1 }).waitFor();
    expect(page.url()).toMatch(/#\/events$/);
    await page.context().close();
  });

  test('shows why the server rejects its stream, and clears an old error after reconnecting', async () => {
    const page = await opened('#/topics?name=garden/north/valve');
    await page.route(LIVE, (route) =>
      route.fulfill(refusal(429, 'TOO_MANY_REQUESTS', '32 pages are live on this node.')),
    );
    await page.route('**/api/v2/publish', (route) => route.abort());
    await page.getByRole('button', { name: 'Busiest first' }).click();
    await page.getByText('32 pages are live on this node.').waitFor();
    await page.getByRole('navigation').filter({ hasNotText: /Live/ }).waitFor();
    await page.getByRole('button', { name: 'Publish' }).click();
    await page.locator('form.form').getByRole('button', { name: 'Publish' }).click();
    await page.getByText('Check that it is running.').waitFor();
    await page.unroute(LIVE);
    await page.clock.fastForward(10_000);
    await page.getByText('Check that it is running.').waitFor({ state: 'detached' });
    await page.context().close();
  });

  test('detects an unresponsive server, and shows no flow status meanwhile', async () => {
    const page = await opened('#/nodes');
    await page.route(LIVE, () => undefined);
    await Promise.all([page.waitForRequest(LIVE), page.getByRole('link', { name: 'Overview', exact: true }).click()]);
    await page.clock.fastForward(10_000);
    await page.getByText('The server is not sending updates.').waitFor();
    await page
      .locator('body')
      .filter({ hasNotText: /Live|No messages are being published|No events/ })
      .waitFor();
    await page.context().close();
  });
});

inBrowser('the pages', () => {
  const desk = { width: 1280, theme: 'light' } as const;

  test('set a password without changing the role, and never overwrite a user when adding one', async () => {
    server.show('garden');
    const { page } = await open(browser, server.url, desk);
    const sent: unknown[] = [];
    await page.route(/api\/v2\/users/, (route, request) => {
      if (request.method() === 'GET') return route.continue();
      if (request.method() === 'POST') return route.fulfill({ status: 409, json: { detail: 'ann already exists.' } });
      if (request.url().includes('dryRun')) return route.fulfill({ json: { message: 'Saved.', wouldDelete: {} } });
      sent.push([request.method(), new URL(request.url()).pathname, request.postDataJSON()]);
      return route.fulfill({ json: { message: 'It is set.' } });
    });
    await page.goto(`${server.url}/#/access`);
    await page.getByLabel('Name').fill('ann');
    await page.getByLabel('Password').fill('first');
    await page.keyboard.press('Enter');
    await page.getByText('ann already exists').waitFor();
    const row = page.getByRole('row', { name: /^ann/ });
    await row.getByRole('button', { name: 'Set a password…' }).click();
    await page.getByRole('dialog').getByLabel('Password').fill('second');
    await page.keyboard.press('Enter');
    await page.getByRole('button', { name: 'Set the password' }).click();
    await page.getByText('It is set.').waitFor();
    expect(sent).toEqual([['PUT', '/api/v2/users/ann', { password: 'second' }]]);
    await page.context().close();
  });

  test('keep search and sort order in the URL, and show the sort column next to an open client', async () => {
    server.show('garden');
    const { page } = await open(browser, server.url, desk);
    await page.goto(`${server.url}/#/clients`);
    await page.getByRole('button', { name: 'Published /s' }).click();
    await page.getByLabel('Search').fill('sensor');
    await page.getByText('8 clients found').waitFor();
    await page.getByRole('link', { name: 'sensor-3' }).click();
    await page.waitForURL(/id=sensor-3/);
    await page.reload();
    await page.getByText('8 clients found').waitFor();
    await page.locator('th[aria-sort]:visible').getByText('Published /s', { exact: true }).waitFor();
    await page.context().close();
  });

  test('draw the peaks of a chart, and publish the demo at QoS 1', async () => {
    server.show('nobody');
    const { page } = await open(browser, server.url, desk);
    await page.goto(server.url);
    const [published] = await Promise.all([
      page.waitForRequest('**/api/v2/publish'),
      page.getByRole('button', { name: 'Start the demo' }).click(),
    ]);
    expect(published.postDataJSON()).toMatchObject({ qos: 1 });
    server.show('garden');
    const point = { time: new Date(Date.now() - 600_000).toISOString(), mean: 21, min: 20, max: 100 };
    await page.route('**/history?*since=*', (route) => route.fulfill({ json: { points: [point], messageCount: 9 } }));
    await page.goto(`${server.url}/#/topics?name=garden/north/temperature`);
    await page.getByRole('button', { name: '1 hour' }).click();
    await page.getByRole('img', { name: /^Value: between 20 and 100,/ }).waitFor();
    await page.context().close();
  });

  test('show a name with a bidirectional mark and a long number correctly on a phone', async () => {
    server.show('odd-names');
    const { page } = await open(browser, server.url, { width: 360, theme: 'dark' });
    await page.goto(`${server.url}/#/topics?name=invoice%E2%80%AEfdp.exe`);
    await page.getByText('retained messages match invoice\\u202efdp.exe').waitFor();
    const value = page.locator('.value strong');
    await value.getByText('12345678901234567890', { exact: true }).waitFor();
    expect(await value.evaluate((element) => element.getBoundingClientRect().right)).toBeLessThanOrEqual(360);
    await page.getByRole('banner').getByText('Live').waitFor();
    await page.context().close();
  });
});
