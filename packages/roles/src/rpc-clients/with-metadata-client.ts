import type { MetaClient } from '@robustmq/meta-raft/client';
import { neverConnected } from '@robustmq/meta-raft/internal';
import { type Config, RuntimeError } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { CodedError } from '@robustmq/stdx/coded-error';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { explainWaiting, readRunningServer } from '../data-directory/server-address-file.js';
import { randomSeed } from './random-seed.js';

/** Runs `work` with a metadata client for the configured cluster. */
export async function withMetadata<Result>(
  config: Config,
  work: (meta: MetaClient) => Promise<Result>,
): Promise<Result> {
  const { metaClientFor } = await import('./create-meta-client.js');
  const client = await metaClientFor(config, {
    clock: systemClock,
    prng: createPrng(randomSeed()),
    logger: nullLogger,
  });
  try {
    return await work(client);
  } catch (error) {
    if (!(error instanceof CodedError) || !neverConnected(error)) throw error;
    const waiting = explainWaiting(config.data_path, await readRunningServer(config.data_path));
    if (waiting !== undefined) throw new RuntimeError('NO_ANSWER', waiting, { cause: error });
    const advice =
      'Is the server running? Specify its data directory (--data-path), or the settings it was started with';
    throw new RuntimeError('NO_ANSWER', `${error.message} ${advice}`, { cause: error });
  } finally {
    await client.close();
  }
}
