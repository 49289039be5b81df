// Decodes every data type as Tahu's Java library encodes it. It is the only one of Tahu's packages that has arrays.

import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it } from '@jest/globals';
import { SparkplugDecoder } from '../src/sparkplug/sparkplug-decoder.js';
import { codeOf, decode, metricsOf, NBIRTH, NDATA, SCALARS, valuesOf } from './sparkplug-messages.js';

const JARS = join(homedir(), '.cache/robustmq/tahu-java');
const ENCODER = fileURLToPath(new URL('./TahuEncoder.java', import.meta.url));
const isInstalled = existsSync(join(JARS, 'tahu-core-1.0.14.jar'));
if (!isInstalled) process.stderr.write('skipped: Sparkplug from Java, because Tahu for Java is not installed\n');

(isInstalled ? it : it.skip)('decodes every data type from a birth, from aliases, and compressed', () => {
  const lines: unknown[][] = [];
  const expected: unknown[][] = [];
  for (const [type, values] of Object.entries(SCALARS)) {
    const metrics = values.map((value, index) => [`${type} ${index}`, type, value]);
    lines.push(...metrics, [`${type} null`, type]);
    expected.push(...metrics, [`${type} null`, type, null]);
    if (codeOf(`${type}Array`) < 0) continue;
    lines.push([`${type} array`, `${type}Array`, ...values]);
    expected.push([`${type} array`, `${type}Array`, values]);
  }
  const types = Object.keys(SCALARS).filter((type) => codeOf(type) <= codeOf('Text'));
  const row = types.map((type) => SCALARS[type]?.[1] ?? SCALARS[type]?.[0]);
  const pairs = types.flatMap((type, index) => [type, row[index]]);
  lines.push(['table', 'DataSet', ...pairs], ['motor', 'Template', ...pairs]);
  expected.push(['table', 'DataSet', { columns: types, types, rows: [row] }]);
  expected.push(...types.map((type, index) => [`motor/${type}`, type, row[index]]));
  // All 32 data types of metrics: a template shows only as its members.
  expect(new Set(expected.map(([, type]) => type)).size).toBe(31);

  const output = execFileSync('java', ['-XX:TieredStopAtLevel=1', '-cp', join(JARS, '*'), ENCODER], {
    input: lines.map((fields) => fields.join('\t')).join('\n'),
    encoding: 'utf8',
    stdio: 'pipe',
    timeout: 100_000,
  });
  const [birth = Buffer.alloc(0), ...data] = output
    .trim()
    .split('\n')
    .map((line) => Buffer.from(line, 'base64'));
  const decoder = new SparkplugDecoder();
  expect(valuesOf(decode(NBIRTH, birth, decoder))).toEqual(expected);
  expect(data).toHaveLength(3);
  for (const payload of data) {
    const decoded = decode(NDATA, payload, decoder);
    expect(valuesOf(decoded)).toEqual(expected);
    expect(new Set(metricsOf(decoded).map(({ quality }) => quality))).toEqual(new Set([500]));
  }
});
