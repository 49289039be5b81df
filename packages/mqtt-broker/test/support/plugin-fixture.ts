// A test broker with plug-ins, which are named p1, p2 and so on.

import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import type { Broker } from '../../src/index.js';
import { installPlugins, runAsPlugin } from '../../src/internal.js';
import { TestBroker, type TestBrokerOptions } from '../../src/testing/index.js';

export type Aedes = Broker['aedes'];
export type Plugin = (aedes: Aedes) => unknown;

export const assigning =
  (handlers: Partial<Aedes>): Plugin =>
  (aedes) =>
    Object.assign(aedes, handlers);

export async function install({ broker: { aedes } }: TestBroker, plugins: readonly Plugin[]): Promise<void> {
  const installers = plugins.map((plugin, i) => async () => {
    await runAsPlugin(`p${i + 1}`, () => plugin(aedes));
  });
  await installPlugins(aedes, installers);
}

/** `logged` collects the messages of the log. */
export async function start(
  plugins: readonly Plugin[],
  options: Partial<TestBrokerOptions> = {},
): Promise<TestBroker & { readonly logged: string[] }> {
  const logged: string[] = [];
  const write = (fields: unknown, message?: string) => void logged.push(message ?? String(fields));
  const logger: Logger = { ...nullLogger, info: write, warn: write, error: write, child: () => logger };
  const limits = { permissionTimeoutMs: 1000 };
  const broker = await TestBroker.start({ meta: createMemoryMeta(), limits, logger, ...options });
  await install(broker, plugins);
  return Object.assign(broker, { logged });
}
