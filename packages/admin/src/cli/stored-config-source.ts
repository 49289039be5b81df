// Gives a command the settings that the running server has from the stored configuration.

import { type LoadedConfig, limitedSignal } from '@robustmq/node-runtime';
import { readRunningServer, withCurrentRevision, withMetadata, withRunningAddresses } from '@robustmq/roles';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';

const READ_MS_MAX = 2_000;

/** Returns the node's own settings if no server runs on its data directory. */
export async function withStoredConfig(own: LoadedConfig): Promise<LoadedConfig> {
  if ((await readRunningServer(own.config.data_path).catch(() => undefined)) === undefined) return own;
  const { signal, end } = limitedSignal({ afterMs: READ_MS_MAX, clock });
  try {
    return await withMetadata(await withRunningAddresses(own), (meta) => withCurrentRevision(own, meta, signal));
  } catch (error) {
    const warning = `a configuration that is stored in the cluster could not be read: ${errorMessage(error)}`;
    return { ...own, warnings: [...(own.warnings ?? []), warning] };
  } finally {
    end();
  }
}
