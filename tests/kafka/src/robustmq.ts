// Starts the built server with a configuration file.

import { mkdtempSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { cleanups, connect } from '@robustmq/e2e/clients';
import { runCommand, ServerProcess } from '@robustmq/e2e/server-process';
import { systemClock } from '@robustmq/stdx/clock';
import { retry } from '@robustmq/stdx/retry';

export function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'robustmq-kafka-'));
  cleanups.push(() => rm(directory, { recursive: true, force: true }));
  return directory;
}

/** Repeats the assertions until they hold. */
export const eventually = (assertions: () => Promise<void>): Promise<void> =>
  retry(assertions, {
    clock: systemClock,
    delays: 250,
    isRetryable: () => true,
    deadlineMs: systemClock.now() + 120_000,
  });

export function configure(toml: string) {
  const cwd = temporaryDirectory();
  writeFileSync(join(cwd, 'robust-server.toml'), toml);
  const args = ['--config', 'robust-server.toml', '--data-path', 'data'];
  return {
    run: (...command: string[]) => runCommand([...command, ...args], { cwd }),
    async start() {
      const server = new ServerProcess({ cwd, args });
      cleanups.push(() => server.end('SIGKILL'));
      const { mqtt, kafka = '' } = await server.ready();
      const client = await connect(`mqtt://${mqtt}`, { protocolVersion: 5, reconnectPeriod: 0 });
      const publish = (topic: string, payload: string) =>
        client.publishAsync(topic, payload, { qos: 1, properties: { userProperties: { unit: 'celsius' } } });
      return { server, client, publish, address: kafka };
    },
  };
}
