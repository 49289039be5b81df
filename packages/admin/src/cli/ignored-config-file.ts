import { existsSync, statSync } from 'node:fs';
import type { LoadedConfig } from '@robustmq/node-runtime';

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
