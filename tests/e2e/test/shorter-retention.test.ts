// Deployments that change their settings by a restart, with the lines of the manual. debian.test.ts covers systemd.

import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { cleanUp, cleanups } from '../src/clients.js';
import { itWith } from '../src/it-with.js';
import { blocksIn } from '../src/manual.js';
import { Pods, renderChart } from '../src/pods.js';
import { repositoryRoot, runCommand, ServerProcess } from '../src/server-process.js';

let directory = '';
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-retention-'));
});
afterEach(async () => {
  await cleanUp();
  await rm(directory, { recursive: true, force: true });
});

/** Returns the retention in effect, and whether `status` asks for a confirmation. */
async function observe(run: (args: string[]) => ReturnType<typeof runCommand>) {
  const [exported, status] = [await run(['config', 'export']), await run(['status', '--no-json'])];
  return [/^retention = "(.*)"/m.exec(exported.stdout)?.[1], /held back.*confirm = /s.test(status.stdout)];
}

const [HELD_BACK, APPLIED] = [
  ['7d', true],
  ['3d', false],
];

it('a container that is created again shortens its retention only with the variable that confirms it', async () => {
  const manual = await readFile(join(repositoryRoot, 'docs/docker.md'), 'utf8');
  const [edit, confirmation] = Array.from(
    manual.matchAll(/-e (ROBUSTMQ_(?:JOURNAL__RETENTION|CONFIRM))=([^\s`]+)/g),
    ([, name = '', value = '']) => ({ [name]: value }),
  );
  const runWith = async (env: Record<string, string>) => {
    const server = new ServerProcess({ dataPath: directory, env });
    cleanups.push(() => server.end('SIGKILL'));
    await server.ready();
    const seen = await observe((args) => runCommand([...args, '--data-path', directory], { env }));
    await server.end('SIGTERM');
    return seen;
  };
  await runWith({});
  expect(await runWith({ ...edit })).toEqual(HELD_BACK);
  expect(await runWith({ ...edit, ...confirmation })).toEqual(APPLIED);
  expect(await runWith({ ...edit })).toEqual(APPLIED);
}, 120_000);

(process.platform === 'linux' ? itWith('helm', 'a shorter retention in the Helm chart') : it.skip)(
  'the pod of a Helm upgrade shortens its retention only with the value that confirms it',
  async () => {
    const confirmed = blocksIn(repositoryRoot, 'docs/kubernetes.md').find(({ text }) => text.includes('confirm'))?.text;
    const runWith = async (values = '') => {
      await using pods = new Pods(renderChart(`nodeIds: [1]\nfounders: [1]\n${values}`), directory);
      await (await pods.start(0)).server.ready();
      const seen = await observe((args) => pods.exec(0, args));
      await pods.end(0, 'SIGTERM');
      return seen;
    };
    await runWith();
    expect(await runWith(confirmed?.replace(/^ *confirm.*/m, ''))).toEqual(HELD_BACK);
    expect(await runWith(confirmed)).toEqual(APPLIED);
  },
  120_000,
);
