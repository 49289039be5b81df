import { existsSync, readFileSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import type { LoadedConfig } from '@robustmq/node-runtime';
import { parseFileContents } from '@robustmq/node-runtime/internal';

const USUAL_NAME = 'robust-server.toml';

/** The file is never loaded implicitly, because that could change the data directory of an existing server. */
export function ignoredFileNotice({ file }: LoadedConfig): string | undefined {
  if (!existsSync(USUAL_NAME)) return undefined;
  const ignored = `${USUAL_NAME} in the current directory is ignored`;
  if (file === undefined) return `${ignored}: to use it, pass --config ${USUAL_NAME} or set ROBUSTMQ_CONFIG`;
  const usual = statSync(USUAL_NAME, { bigint: true });
  const used = statSync(file, { bigint: true });
  return usual.dev === used.dev && usual.ino === used.ino
    ? undefined
    : `${ignored}, because the configuration file is ${file}`;
}

/**
 * Returns the ignored file if 0.14.0 has probably served this data with its access rules. A single server of that
 * release records no settings, so the file is the only evidence.
 */
export async function forgottenFile({ file, given, config }: LoadedConfig): Promise<string | undefined> {
  if (file !== undefined || !existsSync(USUAL_NAME)) return undefined;
  const { isOfEarlierRelease } = await import('@robustmq/roles');
  const { restrictsTopics } = await import('@robustmq/roles');
  if (!(await isOfEarlierRelease(config.data_path))) return undefined;
  const values = readValues();
  const dataPath = values.get('data_path');
  const hasOtherData =
    typeof dataPath === 'string' && !given.has('data_path') && resolve(dataPath) !== config.data_path;
  return !hasOtherData && restrictsTopics((key) => values.get(key)) ? resolve(USUAL_NAME) : undefined;
}

/** The values are not validated, because this release may refuse a setting of 0.14.0. */
function readValues(): ReadonlyMap<string, unknown> {
  try {
    const assignments = parseFileContents(USUAL_NAME, readFileSync(USUAL_NAME, 'utf8'), () => {});
    return new Map(assignments.map(({ path, value }) => [path.join('.'), value]));
  } catch {
    return new Map(); // no server can have run with it
  }
}
