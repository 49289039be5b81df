// Damages one file of a used data directory at a time, at positions chosen by a seed. The built server must start,
// directly or after `repair`, lose only the data that `repair` reported, and serve no message that was never published.

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import { cleanUp } from '../src/clients.js';
import { DAMAGES, type Damage, damageOneFile } from '../src/damaged-file.js';
import { runCommand, ServerProcess } from '../src/server-process.js';
import { ANONYMOUS, type FoundData, lookAt, UsedDirectory } from '../src/used-directory.js';

/** Attempts per kind of damage. */
const TRIES = Number(process.env['DAMAGED_FILES_TRIES'] ?? 2);
const SEED = process.env['DAMAGED_FILES_SEED'] ?? 'damaged files';

let used: UsedDirectory;

beforeAll(async () => {
  used = await UsedDirectory.make();
  await cleanUp();
}, 300_000); // a busy machine

afterEach(cleanUp);
afterAll(() => used[Symbol.asyncDispose]());

interface Report {
  readonly lostMessages: readonly { readonly shard: string; readonly from: number; readonly to: number }[];
  readonly lostKeys: readonly string[];
  readonly isRepaired: boolean;
}

async function repair(dataPath: string, ...more: string[]): Promise<Report> {
  const { stdout, stderr } = await runCommand(['repair', '--json', '--data-path', dataPath, ...more]);
  if (stdout === '') throw new Error(stderr);
  return JSON.parse(stdout);
}

/** Returns the data that is missing but unreported, and the data that is present but was never published. */
function faultsOf(found: FoundData, { lostMessages, lostKeys }: Pick<Report, 'lostMessages' | 'lostKeys'>): string[] {
  const named = (isWanted: (shard: string) => boolean) =>
    lostMessages.filter(({ shard }) => isWanted(shard)).reduce((sum, { from, to }) => sum + to - from, 0);
  const { missing, staleStates, wrong, hasSession, hasUser } = found;
  return [
    ...wrong.map((one) => `nobody sent ${one}`),
    ...missing.slice(named((shard) => !/\/(retained|session-log)/.test(shard))).map((one) => `${one} is missing`),
    ...staleStates.slice(named((shard) => shard.includes('/retained'))).map((one) => `${one} is missing or old`),
    ...(hasSession || lostKeys.some((key) => key.endsWith('/dashboard')) ? [] : ['the session is missing']),
    ...(hasUser || lostKeys.some((key) => key.endsWith('/ann')) ? [] : ['the user is missing']),
  ];
}

async function tryOnce(damage: Damage, seed: string): Promise<string[]> {
  const damagedCopy = async (name: string) => {
    const dataPath = await used.copy(name);
    return { dataPath, place: damageOneFile(dataPath, damage, createPrng(`${damage}: ${seed}`)) };
  };
  const { dataPath, place } = await damagedCopy('tried');
  let server = new ServerProcess({ dataPath, set: ANONYMOUS });
  try {
    const refusal = await server.ready().then(
      () => undefined,
      (error: Error) => error.message,
    );
    let report: Report | undefined;
    if (refusal !== undefined) {
      if (!refusal.includes(`robust-server repair --data-path ${dataPath}`)) return [`${place}: ${refusal}`];
      report = await repair(dataPath, '--yes');
      if (!report.isRepaired) return [`${place}: it was not repaired: ${JSON.stringify(report)}`];
      server = new ServerProcess({ dataPath, set: ANONYMOUS });
    }
    const found = await lookAt(server);
    let faults = faultsOf(found, report ?? { lostMessages: [], lostKeys: [] });
    if (faults.length > 0 && !report) {
      report = await repair((await damagedCopy('looked-at')).dataPath);
      faults = faultsOf(found, report);
    }
    return faults.map((fault) => `${place}: ${fault}`);
  } catch (error) {
    throw new Error(`${place}: ${error}`, { cause: error });
  } finally {
    await cleanUp();
    await server.end('SIGKILL');
    for (const name of ['tried', 'looked-at']) await rm(used.pathOf(name), { recursive: true, force: true });
  }
}

it.each(DAMAGES)(
  '%s',
  async (damage) => {
    const faults: string[] = [];
    for (let i = 0; i < TRIES; i++) faults.push(...(await tryOnce(damage, `${SEED}, ${i}`)));
    expect(faults).toEqual([]);
  },
  3_600_000, // a busy machine
);

it('a node without its WAL does not start until it is repaired, and then lacks only what was reported', async () => {
  const dataPath = await used.copy('missing');
  await rm(join(dataPath, 'journal/wal'), { recursive: true });
  await expect(new ServerProcess({ dataPath, set: ANONYMOUS }).ready()).rejects.toThrow('robust-server repair');
  const report = await repair(dataPath, '--yes');
  const server = new ServerProcess({ dataPath, set: ANONYMOUS });
  try {
    expect(faultsOf(await lookAt(server), report)).toEqual([]);
  } finally {
    await cleanUp();
    await server.end('SIGKILL');
  }
}, 300_000); // a busy machine
