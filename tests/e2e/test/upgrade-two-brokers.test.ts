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
      expect({ code, text, warns: text.includes(PAUSE) }).toMatchObject({ code: 0, warns: isTwo });
      await cluster.end(node, 'SIGKILL');
      const other = node === 4 ? 5 : 4;
      if (isTwo)
        await eventually(async () => expect((await run(other, 'status')).text).toContain('The cluster has an outage'));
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
