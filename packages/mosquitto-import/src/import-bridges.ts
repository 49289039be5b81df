// `bridges import`: reads a mosquitto.conf, with the files that it includes, and converts its bridges to settings.

import { RuntimeError } from '@robustmq/node-runtime';
import { plural } from '@robustmq/stdx/internal/wording';
import { importMosquitto } from './bridges/convert-mosquitto-bridges.js';
import { Report } from './report.js';
import { SourceFiles } from './source-files.js';

/** Returns the settings as TOML, and a note to print after them. Errors: USAGE if a file cannot be read. */
export async function importBridges(path: string): Promise<{ settings: string; note: string | undefined }> {
  const report = new Report();
  const [main, ...included] = (await new SourceFiles(path, [], report).readConf()).files;
  const [problem] = report.of('errors');
  if (problem !== undefined) throw new RuntimeError('USAGE', `${path} cannot be imported: ${problem}`);
  const { toml, bridges, remarks } = importMosquitto([{ text: main?.text ?? '' }, ...included]);
  if (bridges === 0) return { settings: '', note: `${path} defines no bridges: no line starts with "connection"` };
  const review = `${plural(remarks, 'line needs', 'lines need')} review: see the comments`;
  return { settings: toml.trimEnd(), note: remarks > 0 ? review : undefined };
}
