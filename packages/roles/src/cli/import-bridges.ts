// `bridges import`: reads a mosquitto.conf, with the files that it includes, and prints its bridges as settings.

import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { MosquittoFile } from '@robustmq/bridges';
import { EXIT_CODES, type ExitCode, RuntimeError } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { readTextFile } from '@robustmq/stdx/text-file';
import type { AccessTerminal } from './access-commands.js';

/** Errors: USAGE if a file cannot be read. */
export async function importBridges(
  path: string,
  { print, remark }: Pick<AccessTerminal, 'print' | 'remark'>,
): Promise<ExitCode> {
  const files = await readWithIncluded(path).catch((error: unknown) => {
    throw new RuntimeError('USAGE', `${path} cannot be imported: ${errorMessage(error)}`);
  });
  const { importMosquitto } = await import('@robustmq/bridges');
  const { toml, bridges, remarks } = importMosquitto(files);
  if (bridges === 0) {
    remark(`${path} defines no bridges: no line starts with "connection"`);
    return EXIT_CODES.ok;
  }
  print(toml.trimEnd());
  if (remarks > 0) remark(`${remarks} ${remarks === 1 ? 'line needs' : 'lines need'} review: see the comments`);
  return EXIT_CODES.ok;
}

/** Mosquitto reads the files of a directory in bytewise name order. */
async function readWithIncluded(path: string): Promise<MosquittoFile[]> {
  const { includedBy } = await import('@robustmq/bridges');
  const text = await readTextFile(path);
  const files: MosquittoFile[] = [{ text }];
  for (const directory of includedBy(text)) {
    const names = (await readdir(directory)).filter((name) => name.endsWith('.conf')).sort();
    for (const name of names) {
      const file = join(directory, name);
      files.push({ name: file, text: await readTextFile(file) });
    }
  }
  return files;
}
