// Gives a command the secret and the TLS mode of the server on this machine that it is about to call. Both come from
// that server's data directory. A command that runs elsewhere asks the port where the directory is. Anyone can listen
// on a port, so the directory counts only if its running server has that address.

import { type Address, type Config, isLoopback, parseAddress, RuntimeError } from '@robustmq/node-runtime';
import type { ProbedPort } from '@robustmq/node-runtime/rpc-nodes';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { readGeneratedSecret } from '../data-directory/generated-secret.js';
import { type RunningServer, readRunningServer } from '../data-directory/server-address-file.js';
import { reachable } from './bind-to-connect-address.js';

const PUBLISH_MS_MAX = 1_000;
const POLL_INTERVAL_MS = 20;

interface FoundServer {
  readonly dataPath: string;
  readonly server: RunningServer;
}

interface Target {
  /** The gRPC address of the server. */
  readonly address: Address;
  /** Whether the command calls the metadata nodes of its settings, to which that server may not belong. */
  readonly callsMetadata: boolean;
  /** Whether the settings say if the nodes use TLS, as opposed to the default. */
  readonly isModeGiven?: boolean;
}

/** Returns the settings with which to call the server. Errors: ACCESS_DENIED if it uses TLS, and they lack its secret. */
export async function withServerAccess(config: Config, target: Target): Promise<Config> {
  const { address, callsMetadata, isModeGiven } = target;
  const { grpc, meta, join } = config;
  const listed = [...meta.peers.values(), ...(join ?? [])];
  const callsEtcd = callsMetadata && meta.backend === 'etcd';
  const callsOthers = callsMetadata && listed.length > 0 && !listed.some((one) => isSame(one, address));
  const named = await serverOn(config.data_path, address);
  const port = named || callsOthers || (callsEtcd && grpc.secret !== undefined) ? undefined : await locate(address);
  const found = named ?? (await serverOn(port?.dataPath, address));
  const { access, addresses } = found?.server ?? {};
  // For `config check`: a server of 0.14.0 has addresses but no `access`, and may have found the secret of a later one.
  const isEarlier = addresses?.['grpc'] !== undefined && access === undefined;
  // In etcd, the cluster's name selects the metadata, so another server's name must not replace it.
  if (callsEtcd && access !== undefined && access.clusterName !== config.cluster_name) return config;
  const withTls = (isDerived: boolean): Config => ({
    ...config,
    cluster_name: access?.clusterName ?? config.cluster_name,
    grpc: { ...grpc, tls: { from_secret: isDerived } },
  });

  const generated = found && !isEarlier ? await readGeneratedSecret(found.dataPath) : undefined;
  const bind = parseAddress(generated?.address ?? '');
  if (generated && bind && isSame(bind, address)) {
    if (callsOthers) return config;
    const own = withTls(access?.hasDerivedTls ?? port?.usesTls ?? (await locate(address))?.usesTls ?? false);
    const secrets = { secret: generated.secret, additional_secret: undefined };
    return { ...own, hasGeneratedSecret: true, grpc: { ...own.grpc, bind, ...secrets } };
  }

  if (grpc.tls.ca !== undefined || join !== undefined) return config;
  if (access?.hasDerivedTls ?? port?.usesTls) {
    if (grpc.secret !== undefined) return withTls(true);
    if (callsEtcd) return config; // most operations call no node
    throw new RuntimeError(
      'ACCESS_DENIED',
      "the shared secret is missing: run the command as the server's user, or with the server's --config or ROBUSTMQ_GRPC__SECRET",
    );
  }

  // Plaintext exposes the secret, so only a directory that the user has named can turn TLS off.
  if (!grpc.tls.from_secret || port?.usesTls) return config;
  return named && (access !== undefined || (isEarlier && !isModeGiven)) ? withTls(false) : config;
}

async function locate(address: Address): Promise<ProbedPort | undefined> {
  if (!isLoopback(address.host)) return undefined;
  const { locateServer } = await import('@robustmq/node-runtime/rpc-nodes');
  const port = await locateServer(address);
  const deadline = clock.now() + PUBLISH_MS_MAX;
  while (port?.dataPath !== undefined && (await isUnpublished(port.dataPath)) && clock.now() < deadline)
    await pause(clock, POLL_INTERVAL_MS);
  return port;
}

/** A server writes its secret just after it has opened its port. */
async function isUnpublished(dataPath: string): Promise<boolean> {
  const server = await readRunningServer(dataPath);
  return server !== undefined && server.addresses['grpc'] === undefined && !(await readGeneratedSecret(dataPath));
}

async function serverOn(dataPath: string | undefined, address: Address): Promise<FoundServer | undefined> {
  const server = dataPath === undefined ? undefined : await readRunningServer(dataPath);
  if (dataPath === undefined || server === undefined) return undefined;
  // A server that is starting, or whose disk is full, may have recorded its address only beside its secret.
  const recorded = parseAddress(server.addresses['grpc'] ?? (await readGeneratedSecret(dataPath))?.address ?? '');
  return recorded && isSame(reachable(recorded), address) ? { dataPath, server } : undefined;
}

function isSame(one: Address, other: Address): boolean {
  const hostOf = ({ host }: Address): string => (host === 'localhost' ? '127.0.0.1' : host);
  return one.port === other.port && hostOf(one) === hostOf(other);
}
