// `bridges import`: reads a mosquitto.conf, with the files that it includes, and prints its bridges as settings.

import { EXIT_CODES, type ExitCode, RuntimeError } from '@robustmq/node-runtime';
import { importMosquitto } from './bridges/convert-mosquitto-bridges.js';
import { Report } from './report.js';
import { SourceFiles } from './source-files.js';

/** Errors: USAGE if a file cannot be read. */
export async function importBridges(
  path: string,
  { print, remark }: Record<'print' | 'remark', (line: string) => unknown>,
): Promise<ExitCode> {
  const report = new Report();
  const [main, ...included] = (await new SourceFiles(path, [], report).readConf()).files;
  const [problem] = report.of('errors');
  if (problem !== undefined) throw new RuntimeError('USAGE', `${path} cannot be imported: ${problem}`);
  const { toml, bridges, remarks } = importMosquitto([{ text: main?.text ?? '' }, ...included]);
  if (bridges === 0) {
    remark(`${path} defines no bridges: no line starts with "connection"`);
    return EXIT_CODES.ok;
  }
  print(toml.trimEnd());
  if (remarks > 0) remark(`${remarks} ${remarks === 1 ? 'line needs' : 'lines need'} review: see the comments`);
  return EXIT_CODES.ok;
}
