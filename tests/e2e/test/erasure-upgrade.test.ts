// `messages delete` beside nodes of 0.15.0, which cannot erase.

import { afterEach, expect, it } from '@jest/globals';
import { cleanUp, connect } from '../src/clients.js';
import { launcherOf } from '../src/earlier-server.js';
import { eventually } from '../src/eventually.js';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

afterEach(cleanUp);

const launcher = launcherOf('2cd6d49f');
const STREAM = { 'streams.sensors.filter': 'sensors/#' };

(launcher ? it : it.skip).each([
  { old: 'meta,journal', second: 'meta,journal,broker' },
  { old: 'broker', second: 'meta,journal' },
])(
  'an erasure is refused until a node with the roles $old is upgraded',
  async ({ old, second }) => {
    await using cluster = await ServingTogether.prepare([1, 2, 3]);
    const peers = old.includes('meta') ? [1, 2, 3] : [1, 2];
    await Promise.all([
      cluster.run(1, STREAM, { peers }),
      cluster.run(2, { ...STREAM, roles: second }, { peers }),
      cluster.run(3, { ...STREAM, roles: old }, { peers, launcher: launcher ?? '' }),
    ]);
    const run = (line: string) => runCommand([...line.split(' '), '--data-path', cluster.pathOf(1)]);
    const read = async () => (await run('streams read sensors --from earliest --no-json')).stdout;
    const client = await connect(cluster.urlOf(1), {});
    await client.publishAsync('sensors/acme', 'SECRET', { qos: 1 });
    await client.publishAsync('sensors/other', 'kept', { qos: 1 });

    expect(await run('messages delete sensors/acme --yes')).toMatchObject({
      code: 64,
      stderr: expect.stringMatching(/upgrade/i),
    });
    expect(await read()).toMatch(/SECRET\n.*kept/);

    await cluster.end(3, 'SIGTERM');
    await cluster.run(3, { ...STREAM, roles: old }, { peers });
    await eventually(async () => expect(await run('messages delete sensors/acme --yes')).toMatchObject({ code: 0 }), {
      intervalMs: 1_000,
    });
    expect(await read()).toMatch(/^1 .* sensors\/other kept\n$/);
  },
  180_000,
);
