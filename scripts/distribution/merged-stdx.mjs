// An esbuild plugin that keeps the files of stdx's internal.ts in one chunk. Each is an entry point, and would otherwise
// get a chunk of its own.
import { readFileSync } from 'node:fs';
import { basename, extname, join } from 'node:path';

const source = readFileSync(new URL('../../packages/stdx/src/internal.ts', import.meta.url), 'utf8');
const MERGED = new Set([...source.matchAll(/from '\.\/(.+)\.js'/g)].map(([, name]) => name));

export const mergedStdx = {
  name: 'merged-stdx',
  setup(bundler) {
    // esbuild takes a file's `sideEffects` from whichever import it resolves first, so all imports of a file must agree.
    // Without side effects, the bare import below would be ignored.
    bundler.onResolve({ filter: /^@robustmq\/stdx\// }, async ({ path, kind, resolveDir }) =>
      MERGED.has(basename(path))
        ? { ...(await bundler.resolve('@robustmq/stdx/internal', { kind, resolveDir })), sideEffects: true }
        : undefined,
    );
    // esbuild puts files in one chunk if the same entry points reach them, so each entry point of stdx reaches all.
    bundler.onResolve({ filter: /[\\/]stdx[\\/](src|dist)[\\/]/ }, ({ path, kind }) =>
      kind === 'entry-point'
        ? { path: basename(path), namespace: 'stdx', pluginData: path }
        : { path, sideEffects: basename(path, extname(path)) === 'internal' },
    );
    bundler.onLoad({ filter: /./, namespace: 'stdx' }, ({ pluginData: file }) => {
      const [directory] = /^.*[\\/]stdx[\\/](src|dist)/.exec(file);
      const merged = join(directory, `internal${extname(file)}`);
      return { contents: `import ${JSON.stringify(merged)}; export * from ${JSON.stringify(file)};` };
    });
  },
};
