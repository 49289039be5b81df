#!/usr/bin/env node
// node tests/acceptance/write-past.mjs NAME LAUNCHER
//
// Populates a data directory with the server that LAUNCHER starts (tests/e2e/build-earlier.mjs builds one), and
// stores it in past/ four times: NAME-killed, NAME-stopped (after a graceful shutdown), NAME-imported (the directory
// began as the import of a Mosquitto, which must be installed) and NAME-backup. NAME-fleet, NAME-queues, NAME-jobs,
// NAME-settings and NAME-in-flight have the state of the corresponding src/past-*.ts, and NAME-joined ran with a join
// list. test/data-directories.ts opens them.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build } from 'esbuild';

const [name, launcher] = process.argv.slice(2);
if (!name || !launcher) throw new Error('usage: write-past.mjs NAME LAUNCHER');
const here = dirname(fileURLToPath(import.meta.url));
const bundles = mkdtempSync(join(here, '.run-'));
cpSync(join(here, 'src/paho_client.py'), join(bundles, 'paho_client.py'));
process.on('exit', () => rmSync(bundles, { recursive: true, force: true }));
const modules = [
  './src/deployment.ts',
  './src/past.ts',
  './src/past-fleet.ts',
  './src/past-queues.ts',
  './src/past-jobs.ts',
  './src/past-in-flight.ts',
  './src/past-settings.ts',
  './src/programs.ts',
  '@robustmq/e2e/server-process',
];
const contents = modules.map((module) => `export * from '${module}';`).join('\n');
await build({
  stdin: { contents, resolveDir: here, loader: 'ts' },
  outfile: join(bundles, 'write-past.mjs'),
  bundle: true,
  platform: 'node',
  format: 'esm',
  target: 'node20.19',
  conditions: ['@robustmq/source'],
  external: ['kafkajs', 'mqtt', 'mqtt-packet'],
  logLevel: 'warning',
});
const {
  clientPrograms,
  deploy,
  freePort,
  GENERATED,
  IN_FLIGHT,
  leaveInFlight,
  leaveQueues,
  leaveJobs,
  leaveSettings,
  leaveBehind,
  leaveFleet,
  leaveInMosquitto,
  PAST_SETTINGS,
  TOKEN_FILE,
} = await import(pathToFileURL(join(bundles, 'write-past.mjs')).href);

mkdirSync(join(here, 'past'), { recursive: true });
const clients = clientPrograms();
const variants = {
  killed: { signal: 'SIGKILL' },
  stopped: { signal: 'SIGTERM' },
  imported: { signal: 'SIGTERM', prepare: importMosquitto },
  joined: { signal: 'SIGTERM', shape: 'one joined node' },
  backup: { signal: 'SIGKILL', directory: 'backup' },
  fleet: { signal: 'SIGKILL', populate: leaveFleet, files: [] },
  queues: { signal: 'SIGTERM', populate: leaveQueues, files: [GENERATED.file] },
  jobs: { signal: 'SIGKILL', populate: leaveJobs, files: [] },
  settings: { signal: 'SIGKILL', populate: leaveSettings, files: [] },
  'in-flight': { signal: 'SIGTERM', populate: leaveInFlight, files: [IN_FLIGHT.file] },
};
for (const [variant, options] of Object.entries(variants)) {
  const { signal, prepare, populate = leaveBehind, directory = '1', files = [TOKEN_FILE] } = options;
  const deployment = await deploy(options.shape ?? 'one node', {
    program: { launcher },
    settings: PAST_SETTINGS,
    prepare,
  });
  await populate(deployment, clients);
  if (directory === 'backup') await deployment.command(['backups', 'add', '--to', join(deployment.root, directory)]);
  await deployment.process.end(signal);
  const archive = join(here, 'past', `${name}-${variant}.tar.gz`);
  // Ballast files reserve disk space with megabytes of random bytes; a start creates them again.
  execFileSync('tar', ['-czf', archive, '--exclude=ballast', '-C', deployment.root, directory, ...files]);
  await deployment.stop();
}
await Promise.all(clients.map((client) => client.close()));

async function importMosquitto(root) {
  const port = await freePort();
  const configuration = join(root, 'mosquitto.conf');
  const lines = [
    `user ${userInfo().username}`,
    `listener ${port} 127.0.0.1`,
    'allow_anonymous true',
    'persistence true',
    `persistence_location ${root}/`,
    'persistent_client_expiration 50y',
  ];
  writeFileSync(configuration, `${lines.join('\n')}\n`);
  const mosquitto = spawn('mosquitto', ['-c', configuration], { stdio: ['ignore', 'ignore', 'pipe'] });
  for await (const line of createInterface({ input: mosquitto.stderr })) if (line.endsWith(' running')) break;
  await leaveInMosquitto({ tcp: `127.0.0.1:${port}`, ws: '' }, clients[0]);
  mosquitto.kill(); // it saves mosquitto.db when it stops
  await once(mosquitto, 'exit');
  const targets = ['--config', join(root, 'robust-server.toml'), '--data-path', join(root, '1')];
  execFileSync(launcher, ['import', configuration, ...targets, '--accept', 'persistent_client_expiration']);
}
