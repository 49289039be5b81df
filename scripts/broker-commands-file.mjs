// Keeps the broker out of `meta-only start`. The commands that need the broker go into one file beside the program, which
// only they load. esbuild moves the code that both files use into a third, so that each class has one identity.

import { normalize, resolve } from 'node:path';

/** The files behind import() that need the broker. */
const SEPARATE = [
  'roles/src/config-check/config-check.ts',
  'mosquitto-import/src/import-command.ts',
  'mosquitto-import/src/import-bridges.ts',
  'admin/src/cli/backup-handlers.ts',
  'backup/src/backups/run-backup.ts',
  'backup/src/backups/read-commands.ts',
  'backup/src/recovery/restore-command.ts',
  'backup/src/recovery/meta-restore.ts',
];
const MODULE = 'broker-commands';

/**
 * What any node may load from mqtt-broker: the records in the metadata that the HTTP API and the commands manage (users,
 * access rules, bans, losses and the broker list), with their parsers and errors, and the reasons of events and of
 * dead letters.
 */
const RECORDS = [
  /^(access|storage\/metadata|storage\/losses)\//,
  /^protocol\/(errors|reason-codes|topic-filter|config-entry-parser|replay-position-parser|bridge-session-interface|sparkplug-topics)\.ts$/,
  /^protocol\/(dead-letter-format|bridge-loop-detection)\.ts$/,
  /^diagnostics\/event-reasons\.ts$/,
  /^(cluster\/broker-list|sessions\/state\/json-field-validators|network\/transport\/(transport|trusted-address-set))\.ts$/,
];

/** esbuild writes a file for each import(). A require() is just as lazy, and stays in the program. */
export const separateBrokerCommands = (source, importer) =>
  source.replace(/await import\('(\.[^']+|@robustmq\/(?!bridges'|kafka-server')[^']+)'\)/g, (_written, path) =>
    SEPARATE.some((file) => resolve(importer, '..', path).replace(/\.js$/, '.ts').endsWith(normalize(file)))
      ? `await import('${MODULE}')`
      : `await require('${path}')`,
  );

/** An esbuild plugin that provides the separate file. `packages` is the directory of the workspace packages. */
export const brokerCommandsFile = (packages) => ({
  name: MODULE,
  setup(bundler) {
    const contents = SEPARATE.map((file) => `export * from './${file}';`).join('\n');
    bundler.onResolve({ filter: new RegExp(`^${MODULE}$`) }, ({ path }) => ({ path, namespace: MODULE }));
    bundler.onLoad({ filter: /./, namespace: MODULE }, () => ({ contents, resolveDir: packages }));
  },
});

/** Checks every file that the program can load without the separate file. `outputs` is from esbuild's metafile. */
export function assertNoBroker(program, outputs) {
  const loaded = new Set([program]);
  for (const file of loaded) // also visits what is added here
    for (const { path, external } of outputs[file].imports)
      if (!external && !outputs[path].entryPoint?.endsWith(MODULE)) loaded.add(path);
  const ofBroker = [...loaded]
    .flatMap((file) => Object.keys(outputs[file].inputs))
    .flatMap((input) => input.split('/packages/mqtt-broker/src/').slice(1))
    .filter((input) => !RECORDS.some((allowed) => allowed.test(input)));
  if (ofBroker.length > 0)
    throw new Error(
      `${program} would load the broker: ${ofBroker.join(', ')}. Load its importer with import(), and list it in scripts/broker-commands-file.mjs`,
    );
}
