// Helpers for rolling upgrades: the server of an earlier release, and the wait between two nodes.

import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { until } from './eventually.js';

/** The commit of the last release, as `npm run release` records it. */
export const LAST_RELEASE = readFileSync(new URL('../last-release.txt', import.meta.url), 'utf8').trim();

const root = new URL('../../../', import.meta.url);
const { previousRelease, removedNames } = await import(new URL('scripts/distribution/versioning.mjs', root).href);

/** The commit of the release that users upgrade from. */
export const PREVIOUS_RELEASE: string = previousRelease(fileURLToPath(root)).commit;

/** What the next release removes, with an upgrade step. */
export const REMOVED_NAMES: readonly string[] = removedNames(fileURLToPath(root));

/** Builds the release once. If build-earlier.mjs cannot, reports why the test is skipped and returns undefined. */
export function launcherOf(commit: string): string | undefined {
  const script = fileURLToPath(new URL('../build-earlier.mjs', import.meta.url));
  const built = spawnSync(process.execPath, [script, commit], { encoding: 'utf8' });
  if (built.status === 0) return built.stdout.trim();
  if (built.status !== 77) throw new Error(`the server at ${commit} was not built:\n${built.stderr}`);
  process.stderr.write(`skipped: ${built.stderr}`);
  return undefined;
}

/** As the manual says: the upgraded node is healthy, and no segment is under-replicated. Takes HTTP addresses. */
export async function untilUpdated(node: string, all: Iterable<string>): Promise<void> {
  await untilServed(`http://${node}/health/node`, /"status"/);
  await untilReplicated(all);
}

export async function untilReplicated(all: Iterable<string>): Promise<void> {
  for (const one of all) await untilServed(`http://${one}/metrics`, /^journal_under_replicated_segments\{.*\} 0$/m);
}

/** Polls rarely, because each request for the metrics takes CPU time from the node. */
function untilServed(url: string, wanted: RegExp): Promise<void> {
  const isServed = async (response: Response) => response.ok && wanted.test(await response.text());
  return until(() => fetch(url).then(isServed), { intervalMs: 1_000, timeoutMs: 240_000 });
}
