// Opens the default storage and metadata, in a directory or in memory, if the application supplies none.

import cluster from 'node:cluster';
import { access, constants } from 'node:fs/promises';
import { join } from 'node:path';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/memory';
import { assert } from '@robustmq/stdx/assert';
import { systemClock } from '@robustmq/stdx/clock';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { makePrivateDirectory } from '@robustmq/stdx/private-files';
import { LevelShardStorage, MemoryShardStorage, type ShardStorage } from '@robustmq/storage-adapter';
import { MqttError } from '../protocol/errors.js';

export interface GivenStores {
  readonly directory?: string | undefined;
  readonly storage?: ShardStorage | undefined;
  readonly meta?: MetaClient | undefined;
}

export interface Stores {
  readonly storage: ShardStorage;
  readonly meta: MetaClient;
  /** Closes the stores opened here. Stores supplied by the caller stay open. */
  close(): Promise<void>;
}

/** The node is standalone, so every directory can use the same identity. */
const NODE = { nodeId: 1, clusterName: 'embedded' } as const;

const WORKER_ADVICE = 'Several workers of node:cluster or pm2 need createClusterBroker(), with a directory for each';

/** Errors: INVALID_OPTION, DIRECTORY_IN_USE, and StorageError or MetaError from opening the directory's contents. */
export async function openStores(given: GivenStores, logger: Logger): Promise<Stores> {
  const { directory, storage, meta } = given;
  if (storage !== undefined && meta !== undefined) return { storage, meta, close: async () => {} };
  if (directory === undefined) return inMemory(given, logger);
  await prepareDirectory(directory);
  const isOnLevel = storage === undefined || storage instanceof LevelShardStorage;
  const reserve = isOnLevel ? { diskReserveBytes: await LevelShardStorage.metadataReserveBytes(directory) } : {};
  const ownMeta =
    meta === undefined ? await openMeta({ directory: join(directory, 'meta'), ...reserve }, logger) : undefined;
  try {
    const ownStorage =
      storage === undefined
        ? await LevelShardStorage.open({ directory: join(directory, 'messages') }, { clock: systemClock, logger })
        : undefined;
    const stores = { storage: storage ?? ownStorage, meta: meta ?? ownMeta?.client };
    assert(stores.storage !== undefined, 'storage must be provided or opened');
    assert(stores.meta !== undefined, 'metadata must be provided or opened');
    return {
      storage: stores.storage,
      meta: stores.meta,
      close: async () => {
        await ownStorage?.close();
        await ownMeta?.close();
      },
    };
  } catch (error) {
    await ownMeta?.close();
    throw error;
  }
}

async function prepareDirectory(directory: string): Promise<void> {
  try {
    await makePrivateDirectory(directory, 0o750);
    await access(directory, constants.W_OK | constants.X_OK);
  } catch (cause) {
    const isFile = Reflect.get(Object(cause), 'code') === 'EEXIST';
    const why = isFile ? 'is a file' : `cannot be created or written (${errorMessage(cause)})`;
    const message = `directory is ${JSON.stringify(directory)}, which ${why}: use a directory that this process can write to`;
    throw new MqttError('INVALID_OPTION', message, { cause });
  }
}

/** Imports meta-raft lazily, because it loads gRPC and LevelDB, which not every application needs. */
async function openMeta(options: { readonly directory: string; readonly diskReserveBytes?: number }, logger: Logger) {
  const { MetaError, startMeta } = await import('@robustmq/meta-raft');
  return await startMeta({ ...NODE, ...options }, { logger }).catch((error: unknown) => {
    if (error instanceof MetaError && error.code === 'DAMAGED') {
      const call = `repairMetadata(${JSON.stringify({ directory: options.directory, ...NODE })})`;
      const message = `${error.message} To repair it, call ${call} from robustmq/meta-raft.`;
      throw new MetaError('DAMAGED', message, { cause: error });
    }
    const lock = error instanceof CodedError ? error.cause : undefined;
    const isInUse = lock instanceof CodedError && lock.code === 'DIRECTORY_IN_USE';
    const advice = cluster.isWorker ? `. ${WORKER_ADVICE}` : '';
    throw isInUse ? new MqttError('DIRECTORY_IN_USE', lock.message + advice, { cause: error }) : error;
  });
}

function inMemory({ storage, meta }: GivenStores, logger: Logger): Stores {
  const keeps = storage !== undefined && storage.capabilities.durability !== 'memory';
  if (meta !== undefined || keeps)
    throw new MqttError(
      'INVALID_OPTION',
      `createBroker() has ${keeps ? 'storage and no meta' : 'meta and no storage'}: messages and sessions must be persisted together. ` +
        'Provide the other one too, or a directory for it',
    );
  logger.warn(
    'messages and sessions are in memory only and are lost when this process exits: set the option directory to persist them',
  );
  const ownMeta = createMemoryMeta();
  const ownStorage = storage === undefined ? new MemoryShardStorage({ clock: systemClock }) : undefined;
  const messages = storage ?? ownStorage;
  assert(messages !== undefined, 'storage must be provided or created');
  return {
    storage: messages,
    meta: ownMeta,
    close: async () => {
      await ownStorage?.close();
      await ownMeta.close();
    },
  };
}
