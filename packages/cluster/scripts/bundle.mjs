// Writes dist/index.js. It includes the startup code of `roles`, which is not published, and imports everything else.
import { readFileSync } from 'node:fs';
import { build } from 'esbuild';

const { dependencies } = JSON.parse(readFileSync('package.json', 'utf8'));
const { metafile } = await build({
  entryPoints: ['src/index.ts'],
  outfile: 'dist/index.js',
  bundle: true,
  platform: 'node',
  format: 'esm',
  target: 'node20.19',
  conditions: ['@robustmq/source'],
  external: Object.keys(dependencies),
  metafile: true,
});
const foreign = Object.keys(metafile.inputs).find((file) => !/^(\.\.\/roles\/)?src\//.test(file));
if (foreign !== undefined) throw new Error(`${foreign} would be bundled: remove its import, or add a dependency`);
