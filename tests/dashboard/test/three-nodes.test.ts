// The dashboard of a built cluster with a bridge, through a failing target and the loss of a node.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';
import { cleanUp, cleanups, connect, received } from '../../e2e/src/clients.js';
import { eventually } from '../../e2e/src/eventually.js';
import { freePort, ServerProcess } from '../../e2e/src/server-process.js';
import { browserPath, launch } from '../src/browser.js';
import { button, logIn } from '../src/built-server.js';
import { startWebhook } from '../src/webhook.js';

const path = browserPath();
const NODES = [1, 2, 3];
/** A failover waits for the lease of the lost node. */
const FAILOVER = { timeout: 90_000 };

afterEach(cleanUp);

async function startCluster(webhookUrl: string) {
  const directory = mkdtempSync(join(tmpdir(), 'robustmq-dashboard-'));
  cleanups.push(async () => rmSync(directory, { recursive: true }));
  const peers = await Promise.all(NODES.map(async () => `127.0.0.1:${await freePort()}`));
  return Promise.all(
    NODES.map(async (id) => {
      const file = join(directory, `${id}.toml`);
      const bind = peers[id - 1] ?? '';
      const settings = {
        node_id: id,
        data_path: join(directory, String(id)),
        advertise_host: '127.0.0.1',
        'grpc.bind': bind,
        ...Object.fromEntries(peers.map((peer, index) => [`meta.peers.${index + 1}`, peer])),
        'bridges.erp.url': webhookUrl,
        'bridges.erp.out': ['alarms/#'],
      };
      writeFileSync(
        file,
        Object.entries(settings)
          .map(([key, value]) => `${key} = ${JSON.stringify(value)}\n`)
          .join(''),
      );
      const args = ['--config', file];
      const server = new ServerProcess({ args, set: { 'grpc.bind': bind } });
      cleanups.push(() => server.end('SIGKILL'));
      return { id, args, server, url: `mqtt://${(await server.ready()).mqtt}` };
    }),
  );
}

(path ? test : test.skip)(
  'the dashboard of any node shows and changes the whole cluster, and follows its bridge',
  async () => {
    const webhook = await startWebhook();
    cleanups.push(webhook.close);
    const nodes = await startCluster(webhook.url);
    const browser = await launch(path ?? '');
    cleanups.push(() => browser.close());
    const first = await logIn(browser, nodes[0]?.args ?? []);
    const bridgeNodeId = await eventually(async () => {
      const { nodeId } = await first.api('GET', '/bridges/erp');
      expect(NODES).toContain(nodeId);
      return nodeId;
    });
    const bridgeNode = nodes.find(({ id }) => id === bridgeNodeId);
    const [here, there] = nodes.filter((node) => node !== bridgeNode);
    if (!bridgeNode || !here || !there) throw new Error('the cluster must have three nodes');
    const [ann, bob] = [await logIn(browser, here.args), await logIn(browser, there.args)];

    // A message reaches a client of another node, and the bridge on the third.
    const siren = await connect(there.url, { clientId: 'siren' });
    const inbox = received(siren);
    await siren.subscribeAsync('alarms/#', { qos: 1 });
    const topic = await ann.view('topics?name=alarms/freezer');
    await button(topic, 'Publish').click();
    await topic.getByLabel('Message').fill('warm');
    await topic.locator('form.form').getByRole('button').dblclick();
    await topic.locator('.answer li', { hasText: /delivered\s*siren/ }).waitFor();
    await siren.publishAsync('alarms/freezer', 'cold', { qos: 1 });
    expect(await inbox.until((all) => all.includes('cold'))).toEqual(['warm', 'cold']);
    await eventually(() => expect([...webhook.state.accepted]).toEqual(['warm', 'cold']));

    // A rule that is removed on one node is not restored from the page of another.
    await ann.api('PUT', '/authorization/rules/site', { rules: ['allow all secret/#', 'allow all #'] });
    const [annsRules, bobsRules] = [await ann.view('access?of=rules'), await bob.view('access?of=rules')];
    await bobsRules.getByLabel('Rule', { exact: true }).fill('allow subscribe $SYS/#');
    await button(bobsRules, 'Add…').click();
    await button(bobsRules, 'Add the rule').waitFor();
    await button(annsRules, 'Remove…').first().click();
    await button(annsRules, 'Remove the rule').click();
    await annsRules.getByText('The rule was removed.').waitFor();
    await button(bobsRules, 'Add the rule').click();
    await bobsRules.getByText('It was changed after you read it').waitFor();
    expect((await bob.api('GET', '/authorization/rules/site')).rules).toEqual(['allow all #']);

    const bridges = await ann.view('bridges');
    const row = bridges.getByRole('row', { name: /^erp/ });
    await row.filter({ hasText: new RegExp(`connected.*${bridgeNode.id}`) }).waitFor();
    webhook.state.status = 503;
    await siren.publishAsync('alarms/door', 'open', { qos: 1 });
    await row.filter({ hasText: /503/ }).waitFor();

    await bridgeNode.server.end('SIGKILL');
    webhook.state.status = 200;
    await eventually(() => expect([...webhook.state.accepted]).toContain('open'));
    await row.filter({ hasText: 'connected' }).waitFor(FAILOVER);
    await row
      .getByRole('cell')
      .nth(-2)
      .filter({ hasText: new RegExp(`^(${here.id}|${there.id})\\b`) })
      .waitFor();
    await bridges
      .getByRole('region', { name: 'Problems' })
      .getByText(new RegExp(`node ${bridgeNode.id}`, 'i'))
      .first()
      .waitFor(FAILOVER);
    await (await ann.view('clients')).getByRole('link', { name: 'siren' }).waitFor();
  },
  600_000,
);
