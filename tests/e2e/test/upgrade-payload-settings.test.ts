// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are the placeholders of expressions
// A cluster refuses when, changed, schema and decode until all nodes are upgraded from 0.15.0.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { launcherOf, PREVIOUS_RELEASE } from '../src/earlier-server.js';
import { eventually } from '../src/eventually.js';
import { freePort, runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const launcher = launcherOf(PREVIOUS_RELEASE) ?? '';
const itWithRelease = launcher ? it : it.skip;

const PLAIN = `
streams.data.filter = "spBv1.0/#"
streams.births.filter = "$sparkplug/certificates/#"
[bridges.erp]
url = "http://127.0.0.1:${await freePort()}"
out = ["spBv1.0/#"]
`;
const STEPS = {
  when: "when = '${json.a} > 1'",
  changed: "changed = '${json.a}'",
  schema: `schema = { "spBv1.0/+/#" = '{"required":["a"]}' }`,
  decode: 'decode = "sparkplug"',
};

const refusal = (setting: string, node: number) => ({
  code: 78,
  text: expect.stringContaining(`bridges.erp.${setting} needs this release on all nodes, but node ${node} last`),
});

/** Each node has its own file. */
function operate(cluster: ServingTogether, rolesOf: (node: number) => string, peers: readonly number[]) {
  const fileOf = (node: number | 'cluster') => join(cluster.directory, `${node}.toml`);
  const write = (node: number | 'cluster', step = '') => writeFileSync(fileOf(node), `${PLAIN}${step}\n`);
  const launch = (node: number, release: 'previous' | 'current') =>
    cluster.launch(
      node,
      { roles: rolesOf(node), 'mqtt.cluster.drain_delay': '0s' },
      { peers, args: ['--config', fileOf(node)], ...(release === 'previous' && { launcher }) },
    );
  const run = async (node: number, args: readonly string[], program: { launcher?: string } = {}) => {
    const settings = Object.entries({ ...cluster.settingsOf(node, peers), roles: rolesOf(node) });
    const flags = settings.flatMap(([name, value]) => ['--set', `${name}=${value}`]);
    const place = ['--config', fileOf(node), '--data-path', cluster.pathOf(node)];
    const { code, stdout, stderr } = await runCommand([...args, ...place, ...flags], program);
    return { code, text: `${stdout}${stderr}` };
  };
  const apply = (node: number, step: string) => {
    write('cluster', step);
    return run(node, ['config', 'apply', fileOf('cluster'), '--yes']);
  };
  return { write, launch, run, apply };
}

itWithRelease(
  'the settings are refused beside a broker of 0.15.0, running or down, and accepted after its upgrade',
  async () => {
    const nodes = [1, 2, 3];
    await using cluster = await ServingTogether.prepare(nodes);
    const { write, launch, run, apply } = operate(cluster, () => 'meta,journal,broker', nodes);
    for (const node of nodes) write(node);
    await Promise.all(nodes.map((node) => launch(node, node === 3 ? 'previous' : 'current').ready()));

    // Both releases have the same digests, and read each other's reports.
    for (const [node, program] of [[1, {}] as const, [3, { launcher }] as const])
      await eventually(async () => {
        expect((await run(node, ['bridges', 'list'], program)).text).toMatch(/^erp {2}node \d .* lag /);
        const { text } = await run(node, ['status', '--json'], program);
        expect([text, JSON.parse(text).health.checks.settings]).toEqual([expect.any(String), { ok: true }]);
      });

    for (const [setting, step] of Object.entries(STEPS)) {
      expect(await apply(1, step)).toMatchObject(refusal(setting, 3));
      write(1, step);
      expect(await run(1, ['reload'])).toMatchObject(refusal(setting, 3));
    }
    expect(await run(1, ['config', 'check'])).toMatchObject(refusal('decode', 3));
    await cluster.end(1, 'SIGTERM');
    await expect(launch(1, 'current').ready()).rejects.toThrow(/ended with 78.*bridges\.erp\.decode needs this/s);
    write(1);
    await launch(1, 'current').ready();

    await cluster.end(3, 'SIGTERM');
    expect(await apply(1, STEPS.when)).toMatchObject(refusal('when', 3));
    write(1, STEPS.when);
    expect(await run(1, ['reload'])).toMatchObject(refusal('when', 3));
    write(1);

    await launch(3, 'current').ready();
    expect(await apply(1, STEPS.when)).toMatchObject({ code: 0, text: expect.stringContaining('3 of 3 brokers') });
  },
  300_000,
);

itWithRelease(
  'with split roles, a node without a broker counts while it runs, and can start with such a revision',
  async () => {
    await using cluster = await ServingTogether.prepare([1, 2, 3, 4]);
    const roles = ['meta,journal', 'broker', 'broker', 'journal'];
    const { write, launch, run, apply } = operate(cluster, (node) => roles[node - 1] ?? '', [1]);
    for (const node of [1, 2, 3, 4]) write(node);
    await Promise.all([1, 2, 3].map((node) => launch(node, node === 3 ? 'previous' : 'current').ready()));
    expect(await apply(2, STEPS.when)).toMatchObject(refusal('when', 3));
    await cluster.end(3, 'SIGTERM');
    expect(await apply(2, STEPS.when)).toMatchObject(refusal('when', 3));

    await launch(3, 'current').ready();
    await launch(4, 'previous').ready();
    expect(await apply(2, STEPS.when)).toMatchObject(refusal('when', 4));
    await cluster.end(4, 'SIGTERM');
    expect(await apply(2, STEPS.when)).toMatchObject({ code: 0 });
    await launch(4, 'previous').ready();
    await cluster.end(2, 'SIGTERM');
    await launch(2, 'current').ready();
    expect((await run(2, ['config', 'history'])).text).toContain('Node 2 has revision 1');
  },
  300_000,
);
