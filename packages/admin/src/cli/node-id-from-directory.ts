// Commands that work on an existing data directory take the node's identity from it, so `--data-path` is enough.

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import type { ConfigFlags } from './config-flags.js';

interface Identity {
  readonly node_id: number;
  readonly cluster_name: string;
}

/**
 * Loads the configuration. The node_id and cluster_name stored in the data directory replace the defaults. If there is
 * a configuration file, it is assumed to be complete, and nothing is replaced. Errors: USAGE, and those of `load`.
 */
export function loadWithIdentity(load: (flags: ConfigFlags) => LoadedConfig, flags: ConfigFlags): LoadedConfig {
  const loaded = load(flags);
  const { config, file, given } = loaded;
  const identity = file === undefined ? identityOf(config.data_path) : undefined;
  if (identity === undefined) return loaded;
  const keys = (['node_id', 'cluster_name'] as const).filter((key) => !given.has(key) && identity[key] !== config[key]);
  if (keys.length === 0) return loaded;
  if (config.roles.includes('meta') && !existsSync(join(config.data_path, 'meta')))
    throw new RuntimeError(
      'USAGE',
      `${config.data_path} belongs to node ${identity.node_id}, which uses remote metadata. Specify its configuration file (--config)`,
    );
  return load({ ...flags, set: [...keys.map((key) => `${key}=${identity[key]}`), ...(flags.set ?? [])] });
}

/**
 * Reads the identity from two files, either of which may be damaged. If they disagree, returns undefined, and the
 * configured settings apply.
 */
export function identityOf(path: string): Identity | undefined {
  const one = readIdentity(join(path, 'identity.json'), 'node_id', 'cluster_name');
  const other = readIdentity(join(path, 'meta', 'meta.json'), 'node', 'cluster');
  if (one === undefined || other === undefined) return one ?? other;
  return one.node_id === other.node_id && one.cluster_name === other.cluster_name ? one : undefined;
}

function readIdentity(file: string, nodeField: string, clusterField: string): Identity | undefined {
  try {
    const { [nodeField]: node, [clusterField]: cluster } = JSON.parse(readFileSync(file, 'utf8'));
    const isValid = Number.isSafeInteger(node) && node >= 1 && typeof cluster === 'string';
    return isValid ? { node_id: node, cluster_name: cluster } : undefined;
  } catch {
    return undefined; // the command itself reports a missing or damaged file
  }
}
