// Bundles a simulation and all the code that it runs from the sources. Planted faults are applied during bundling, so
// the sources contain no trace of them.

import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { BUNDLED, lazyBuiltins } from '../../../scripts/bundling.mjs';
import { nativeIn } from '../../../scripts/native-addons.mjs';
import { BACKUP_PLANTED_FAULTS } from './backup-planted-faults.mjs';
import { BRIDGE_PLANTED_FAULTS } from './bridge-planted-faults.mjs';
import { BROKER_PLANTED_FAULTS } from './broker-planted-faults.mjs';
import { withReleaseWithoutOrigins } from './bundle-release-without-origins.mjs';
import { JOIN_PLANTED_FAULTS } from './join-planted-faults.mjs';
import { JOURNAL_PLANTED_FAULTS } from './journal-planted-faults.mjs';
import { LEDGER_PLANTED_FAULTS } from './ledger-planted-faults.mjs';
import { ONE_BROKER_PLANTED_FAULTS } from './one-broker-planted-faults.mjs';
import { ORDER_PLANTED_FAULTS } from './order-planted-faults.mjs';
import { PLANTED_FAULTS } from './planted-faults.mjs';
import { SIDE_BY_SIDE_PLANTED_FAULTS } from './side-by-side-planted-faults.mjs';
import { SILENCE_PLANTED_FAULTS } from './silence-planted-faults.mjs';

const here = dirname(fileURLToPath(import.meta.url));
const root = join(here, '../../..');

const banner =
  "import { createRequire as __createRequire } from 'node:module'; const require = __createRequire(import.meta.url);";

const SIMULATIONS = {
  meta: { program: 'run-seeds.ts', faults: PLANTED_FAULTS },
  journal: { program: 'run-journal-seeds.ts', faults: JOURNAL_PLANTED_FAULTS },
  brokers: { program: 'run-broker-seeds.ts', faults: BROKER_PLANTED_FAULTS },
  'one-broker': { program: 'run-one-broker-seeds.ts', faults: ONE_BROKER_PLANTED_FAULTS },
  ledger: { program: 'run-ledger-seeds.ts', faults: LEDGER_PLANTED_FAULTS },
  order: { program: 'run-order-seeds.ts', faults: ORDER_PLANTED_FAULTS },
  cluster: { program: 'run-cluster-seeds.ts', faults: [...JOIN_PLANTED_FAULTS, ...BACKUP_PLANTED_FAULTS] },
  bridges: { program: 'run-bridge-seeds.ts', faults: BRIDGE_PLANTED_FAULTS },
  silence: { program: 'run-silence-seeds.ts', faults: SILENCE_PLANTED_FAULTS },
  'many-brokers': { program: 'run-side-by-side-seeds.ts', faults: SIDE_BY_SIDE_PLANTED_FAULTS },
};

export const faultNamesOf = (simulation) => SIMULATIONS[simulation].faults.map(({ name }) => name);

/**
 * Returns the path of the bundle for a simulation, such as `meta` or `journal`, and reuses one that is already in
 * `folder`. With `planted`, the bundle contains all planted faults, and fault-switch.ts selects one.
 */
export async function bundle(simulation, { folder, planted }) {
  const { program, faults } = SIMULATIONS[simulation];
  const outfile = join(folder, `${simulation}${planted ? '-planted' : ''}.mjs`);
  if (existsSync(outfile)) return outfile;
  const options = {
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    conditions: ['@robustmq/source'],
    banner: { js: banner },
    logLevel: 'error',
  };
  const plugins = [
    withReleaseWithoutOrigins(folder, options),
    ...(planted && simulation !== 'cluster' ? [planting(faults)] : []),
  ];
  await build({ ...options, entryPoints: [join(here, program)], outfile, plugins });
  return outfile;
}

/** Returns the path of a server with the planted faults of the whole nodes. Its global `plantedFault` selects one. */
export async function bundlePlantedServer({ folder, version }) {
  const selection = {
    name: 'select-fault',
    setup: (builder) =>
      builder.onLoad({ filter: /fault-switch\.ts$/ }, () => ({
        contents: 'export const listeners = { push: (select) => select(globalThis.plantedFault) };',
      })),
  };
  const plugins = [selection, planting(SIMULATIONS.cluster.faults)];
  return await bundleApp('robust-server', { outfile: join(folder, 'robust-server-planted.mjs'), version, plugins });
}

/** Bundles a server into one file, with its bridges. Returns its path. */
export async function bundleApp(app, { outfile, version, plugins = [] }) {
  if (existsSync(outfile)) return outfile;
  await build({
    ...BUNDLED,
    entryPoints: [join(root, 'apps', app, 'src/main.ts')],
    outfile,
    define: { ...BUNDLED.define, __ROBUSTMQ_VERSION__: JSON.stringify(version), __ROBUSTMQ_PAGES__: '[]' },
    external: [...BUNDLED.external, '@robustmq/kafka-server'],
    plugins: [nativeIn('native'), lazyBuiltins, ...plugins],
  });
  return outfile;
}

/** Returns the path of `robustmq/client` as a program of a simulated machine. */
export async function bundleClient(folder) {
  const outfile = join(folder, 'client.mjs');
  const contents = "import { connect } from '@robustmq/mqtt-broker/client'; globalThis.onLoaded(connect);";
  if (!existsSync(outfile))
    await build({ ...BUNDLED, stdin: { contents, resolveDir: here }, outfile, plugins: [lazyBuiltins] });
  return outfile;
}

/** A source file with planted faults becomes one module per fault, plus a module that selects among them. */
function planting(faults) {
  const changes = faults.flatMap(({ name, file, changes }) =>
    changes.map(([original, planted, changed = file]) => ({ name, path: join(root, changed), original, planted })),
  );
  const namesIn = (path) => new Set(changes.filter((change) => change.path === path).map(({ name }) => name));
  return {
    name: 'plant',
    setup(builder) {
      builder.onLoad({ filter: /\.ts$/ }, ({ path, suffix }) => {
        const names = namesIn(path);
        if (names.size === 0) return undefined;
        let contents = readFileSync(path, 'utf8');
        if (suffix === '') return { contents: selector(`./${basename(path)}`, contents, [...names]) };
        for (const { name, original, planted } of changes.filter((change) => change.path === path)) {
          if (suffix !== `?${name}`) continue;
          if (contents.split(original).length !== 2)
            throw new Error(`${name}: ${path} has not exactly once: ${original}`);
          contents = contents.replace(original, () => planted);
        }
        return { contents, loader: 'ts' };
      });
    },
  };
}

/**
 * Returns a module whose exports are live bindings to those of the selected variant. A fault has no effect on a binding
 * that another module copies while it loads.
 */
function selector(file, source, faults) {
  const exports = Array.from(
    source.matchAll(/^export (?:async )?(?:class|const|function) (\w+)/gm),
    ([, name]) => name,
  );
  return `
    import { listeners } from ${JSON.stringify(join(here, 'fault-switch.ts'))};
    import * as none from '${file}?none';
    ${faults.map((fault, i) => `import * as variant${i} from '${file}?${fault}';`).join('\n')}
    export let { ${exports} } = none;
    const variants = { ${faults.map((fault, i) => `'${fault}': variant${i}`)} };
    listeners.push((fault) => ({ ${exports} } = variants[fault] ?? none));`;
}
