// The rolling upgrade of clusters whose two brokers store the messages.

import { afterEach, expect, it } from '@jest/globals';
import { cleanUp } from '../src/clients.js';
import { launcherOf, PREVIOUS_RELEASE, untilReplicated, untilUpdated } from '../src/earlier-server.js';
import { eventually } from '../src/eventually.js';
import { PLAINTEXT, runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';
import { SteadyFeed } from '../src/steady-feed.js';

const META = [1, 2, 3];
const PAUSE = 'publishing pauses';
const launcher = launcherOf(PREVIOUS_RELEASE) ?? '';
/** Selects broker-only in the shared bundle, as scripts/bundle.mjs does. */
const AS_BROKER_ONLY = {
  NODE_OPTIONS: "--import=data:text/javascript,globalThis[Symbol.for('robustmq.program')]='broker-only'",
};

afterEach(cleanUp);

(launcher ? it : it.skip).each([
  ['pauses with two brokers', [4, 5]],
  ['keeps serving if a third broker is added first', [4, 5, 6]],
])(
  'the upgrade %s, and loses nothing',
  async (_, brokers) => {
    await using cluster = await ServingTogether.prepare([...META, ...brokers]);
    const start = (node: number, release: 'previous' | 'current') => {
      const isPrevious = release === 'previous';
      if (META.includes(node))
        return cluster.run(node, { ...PLAINTEXT, roles: 'meta' }, { peers: META, ...(isPrevious && { launcher }) });
      const program = isPrevious ? { launcher, env: AS_BROKER_ONLY } : { app: 'broker-only' as const };
      return cluster.run(node, { ...PLAINTEXT, 'mqtt.cluster.drain_delay': '0s' }, { peers: META, ...program });
    };
    const run = async (node: number, ...args: string[]) => {
      const settings = Object.entries({ ...cluster.settingsOf(node, META), ...PLAINTEXT });
      const flags = settings.flatMap(([name, value]) => ['--set', `${name}=${value}`]);
      const { code, stdout, stderr } = await runCommand([...args, '--data-path', cluster.pathOf(node), ...flags]);
      return { code, text: `${stdout}${stderr}`.replace(/\s+/g, ' ') };
    };
    const journals = () => brokers.map((node) => cluster.http.get(node) ?? '');
    const isTwo = brokers.length === 2;

    await Promise.all([...META, 4, 5].map((node) => start(node, 'previous')));
    const feed = await SteadyFeed.start(
      [4, 5].map((node) => cluster.mqtt.get(node) ?? ''),
      10,
    );
    if (!isTwo) await start(6, 'previous');
    await untilReplicated(journals());
    for (const node of brokers) {
      const { code, text } = await run(node, 'stop', '--when-safe');
      // The first stop leaves only a broker of the previous release, which continues alone.
      const isPaused = isTwo && node === 5;
      expect({ code, text, warns: text.includes(PAUSE) }).toMatchObject({ code: 0, warns: isPaused });
      await cluster.end(node, 'SIGKILL');
      if (isPaused)
        await eventually(async () => expect((await run(4, 'status')).text).toContain('The cluster has an outage'));
      else await feed.goesOn();
      await start(node, 'current');
      await untilUpdated(cluster.http.get(node) ?? '', journals());
      await feed.goesOn();
    }
    for (const node of META) {
      expect(await cluster.end(node, 'SIGTERM')).toBe(0);
      await start(node, 'current');
      await feed.goesOn();
    }
    const said = isTwo ? `${PAUSE} while one is down` : 'tolerates 1 node failure';
    await eventually(async () => expect((await run(4, 'status')).text).toContain(said));
    await feed.endsWhole();
  },
  600_000,
);

(launcher ? it : it.skip)(
  'with one voter, the messages get a second replica after the last node is upgraded, and keep it in a downgrade',
  async () => {
    await using cluster = await ServingTogether.prepare([1, 2, 3]);
    const start = (node: number, release: { launcher?: string }) => {
      const roles = node === 1 ? 'meta' : 'journal,broker';
      return cluster.run(node, { ...PLAINTEXT, roles, 'mqtt.cluster.drain_delay': '0s' }, { peers: [1], ...release });
    };
    const restart = async (node: number, release: { launcher?: string }) => {
      expect(await cluster.end(node, 'SIGTERM')).toBe(0);
      await start(node, release);
      await feed.goesOn();
    };
    const replication = async () => {
      const { stdout } = await runCommand(['journal', 'replication', '--json', '--data-path', cluster.pathOf(1)]);
      return JSON.parse(stdout);
    };

    await Promise.all([1, 2, 3].map((node) => start(node, { launcher })));
    const feed = await SteadyFeed.start(cluster.addresses.slice(1), 10);
    for (const node of [2, 3]) await restart(node, {});
    expect(await replication()).toMatchObject({ replicationFactor: 1 });
    await restart(1, {});
    await eventually(async () => expect(await replication()).toMatchObject({ replicationFactor: 2, done: true }));
    for (const node of [2, 3, 1]) await restart(node, { launcher });
    expect(await replication()).toMatchObject({ replicationFactor: 2 });
    await feed.endsWhole();
  },
  600_000,
);
