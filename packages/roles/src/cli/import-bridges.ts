// `bridges import`: reads a mosquitto.conf, with the files that it includes, and prints its bridges as settings.

import { EXIT_CODES, type ExitCode, RuntimeError } from '@robustmq/node-runtime';
import { Report } from '../import/report.js';
import { SourceFiles } from '../import/source-files.js';
import type { AccessTerminal } from './access-commands.js';

/** Errors: USAGE if a file cannot be read. */
export async function importBridges(
  path: string,
  { print, remark }: Pick<AccessTerminal, 'print' | 'remark'>,
): Promise<ExitCode> {
  const report = new Report();
  const [main, ...included] = (await new SourceFiles(path, [], report).readConf()).files;
  const [problem] = report.of('errors');
  if (problem !== undefined) throw new RuntimeError('USAGE', `${path} cannot be imported: ${problem}`);
  const { importMosquitto } = await import('@robustmq/bridges');
  const { toml, bridges, remarks } = importMosquitto([{ text: main?.text ?? '' }, ...included]);
  if (bridges === 0) {
    remark(`${path} defines no bridges: no line starts with "connection"`);
    return EXIT_CODES.ok;
  }
  print(toml.trimEnd());
  if (remarks > 0) remark(`${remarks} ${remarks === 1 ? 'line needs' : 'lines need'} review: see the comments`);
  return EXIT_CODES.ok;
}
