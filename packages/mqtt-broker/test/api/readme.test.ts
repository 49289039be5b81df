// Every program in README.md and the embedding guides is a verbatim copy of one that runs.

import { readdir, readFile } from 'node:fs/promises';
import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { type ConnectFields, TestBroker } from '@robustmq/mqtt-broker/testing';
import { auth } from './printed/access.js';

const read = (path: string) => readFile(new URL(path, import.meta.url), 'utf8');

async function programsIn(document: string): Promise<string[]> {
  return [...(await read(document)).matchAll(/```ts\n([\s\S]*?)```/g)].map(([, program = '']) => program);
}

/** The guide imports the package `robustmq`, which bundles the packages of this repository. */
const withPackages = (program: string) =>
  program.replaceAll("'robustmq'", "'@robustmq/mqtt-broker'").replaceAll("'robustmq/", "'@robustmq/");

/** Returns the file as the docs show it, without linter directives. */
async function fileAsPrinted(path: string): Promise<string> {
  return (await read(path)).replace(/^\/\/ biome-ignore-all .*\n/, '');
}

describe('README.md', () => {
  it('shows programs that run', async () => {
    const [quickStart, ...others] = await programsIn('../../README.md');
    expect(quickStart).toContain('await createBroker('); // run by tests/e2e/src/quick-starts.ts
    expect(others).toEqual([await fileAsPrinted('./printed/access.ts')]);
  });

  it('shows rules that let no client read another client’s topics', async () => {
    await using broker = await TestBroker.start({ meta: createMemoryMeta(), auth: { ...auth, anonymous: 'loopback' } });
    const filters = ['devices/7/#', 'devices/+/#', '#'];
    const heardBy = async (who: ConnectFields) => {
      const client = await broker.connect(who);
      await client.subscribe(filters);
      for (const topicName of ['devices/7/a', 'devices/8/a']) await broker.broker.publish({ topicName, payload: '1' });
      await broker.idle();
      return client.take().map((packet) => packet.type === 'publish' && packet.topicName);
    };
    expect(await heardBy({ clientId: '7' })).toEqual(['devices/7/a']);
    expect(await heardBy({ clientId: '+' })).toEqual([]);
    expect(await heardBy({ username: 'ann', password: 'secret' })).toEqual(['devices/7/a', 'devices/8/a']);
  });
});

it('docs/embed.md and docs/testing.md show programs that run', async () => {
  const pages = await Promise.all(['embed', 'testing'].map((page) => programsIn(`../../../../docs/${page}.md`)));
  const programs = pages.flat().map(withPackages);
  const names = (await readdir(new URL('./printed', import.meta.url))).filter((name) => name !== 'access.ts');
  expect(programs.sort()).toEqual((await Promise.all(names.map((name) => fileAsPrinted(`./printed/${name}`)))).sort());
});
