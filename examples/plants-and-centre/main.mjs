// Runs a centre and two plants on this machine, until Ctrl-C.

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

const CENTRE = '127.0.0.1:1883';
const PLANTS = { plant1: '127.0.0.1:1893', plant2: '127.0.0.1:1903' };
const DATABASE_URL = process.env.DATABASE_URL ?? 'postgres://writer@127.0.0.1/history';

const servers = [];
let isStopping = false;

async function stop() {
  if (isStopping) return;
  isStopping = true;
  for (const { child, exited } of servers.toReversed()) {
    child.kill('SIGTERM');
    await exited;
  }
  process.exit();
}

/** Resolves when the server is ready. `variables` override its file, and keep secrets out of the list of processes. */
async function start(name, { config, mqtt, variables }) {
  const env = {
    ...process.env,
    ROBUSTMQ_MQTT__LISTENERS__TCP__BIND: mqtt,
    ROBUSTMQ_MQTT__LISTENERS__WS__BIND: 'off',
    ROBUSTMQ_HTTP__BIND: '127.0.0.1:0',
    ROBUSTMQ_GRPC__BIND: '127.0.0.1:0',
    ...variables,
  };
  const log = openSync(`data/${name}.log`, 'a');
  const data = ['--data-path', `data/${name}`];
  // Detached, so that Ctrl-C reaches only this script, which stops the plants first.
  const options = { env, stdio: ['ignore', log, log], detached: true };
  const child = spawn('robust-server', ['start', '--config', config, ...data], options);
  const exited = once(child, 'exit').then(([code, signal]) => {
    console.log(`${name} exited with ${signal ?? code}; its log is data/${name}.log`);
    if (!code) return; // stopped or killed: the others continue
    process.exitCode = code;
    void stop();
  });
  servers.push({ child, exited });
  // `status` exits with 0 once the server is ready.
  do await sleep(500);
  while (isStopping || (await once(spawn('robust-server', ['status', ...data], { stdio: 'ignore' }), 'exit'))[0] !== 0);
  console.log(`${name} (pid ${child.pid}) is ready at mqtt://${mqtt}`);
}

const addUser = (flags, input) =>
  execFileSync('robust-server', ['users', 'add', ...flags, '--yes', '--data-path', 'data/centre'], {
    input,
    stdio: 'pipe',
  })
    .toString()
    .trim();

mkdirSync('data', { recursive: true });
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, stop);

await start('centre', {
  config: 'centre.toml',
  mqtt: CENTRE,
  variables: { ROBUSTMQ_BRIDGES__HISTORY__URL: DATABASE_URL },
});
try {
  addUser(['control'], 'example\n');
  for (const [name, mqtt] of Object.entries(PLANTS)) {
    const config = `data/${name}.toml`;
    writeFileSync(config, readFileSync('plant.toml', 'utf8').replaceAll('plant1', name));
    const variables = {
      ROBUSTMQ_BRIDGES__CENTRE__URL: `mqtt://${CENTRE}`,
      ROBUSTMQ_BRIDGES__CENTRE__PASSWORD: addUser([name, '--generate', '--claim', `plant=${name}`]),
    };
    await start(name, { config, mqtt, variables });
  }
} catch (error) {
  console.error(error.message);
  process.exitCode = 1;
  await stop();
}
