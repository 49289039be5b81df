// Reports all port conflicts in one error, with flags that select free ports. Otherwise a second server on a machine
// would fail once per port.

import { once } from 'node:events';
import { createServer } from 'node:net';
import { type Address, bindFlag, type Config, formatAddress, RuntimeError } from '@robustmq/node-runtime';
import { listenerBinds } from '../broker-election/listener-binds.js';

const PORT_MAX = 65_535;
/** The number of ports tried above a port that is in use. */
const TRIED_MAX = 20;

/**
 * Replaces a PORT_IN_USE error with an error that lists every conflicting port, each with a free alternative. Other
 * errors are returned unchanged. `own` lists the addresses that this process has already bound.
 */
export async function withAllTakenPorts(error: unknown, config: Config, own: Iterable<string> = []): Promise<unknown> {
  if (!(error instanceof RuntimeError) || error.code !== 'PORT_IN_USE') return error;
  const binds = bindsOf(config);
  const isTaken = await Promise.all(binds.map(({ bind }) => isInUse(bind)));
  const listening = [...own];
  const isOwn = ({ port }: Address) => listening.some((address) => address.endsWith(`:${port}`));
  const taken = binds.filter(({ bind }, at) => isTaken[at] && !isOwn(bind));
  if (taken.length === 0) return error;
  const reservedPorts = new Set(binds.map(({ bind }) => bind.port));
  const flags: string[] = [];
  for (const { setting, bind } of taken) {
    const free = await nextFreeAddress(bind, reservedPorts);
    if (free === undefined) return error;
    reservedPorts.add(free.port);
    flags.push(bindFlag(setting, free));
  }
  const [only] = taken;
  if (only !== undefined && taken.length === 1) {
    const message = error.message.replace(new RegExp(`--set '?${only.setting}=\\S+`), () => flags.join(' '));
    return new RuntimeError('PORT_IN_USE', message, { cause: error });
  }
  const ports = taken.map(({ bind }) => formatAddress(bind)).join(', ');
  const advice = `Stop the other process (ss -ltnp shows it), or start this server on other ports: ${flags.join(' ')}`;
  return new RuntimeError('PORT_IN_USE', `the ports ${ports} are in use. ${advice}`, { cause: error });
}

function bindsOf({ grpc, http, mqtt, kafka, roles }: Config): { readonly setting: string; readonly bind: Address }[] {
  return [
    { setting: 'grpc.bind', bind: grpc.bind },
    ...(http.bind === 'off' || http.bind.port === 0 ? [] : [{ setting: 'http.bind', bind: http.bind }]),
    ...(roles.includes('broker') ? listenerBinds({ mqtt, kafka }) : []),
  ];
}

async function nextFreeAddress(
  { host, port }: Address,
  reservedPorts: ReadonlySet<number>,
): Promise<Address | undefined> {
  for (let next = port + 1; next <= Math.min(port + TRIED_MAX, PORT_MAX); next++)
    if (!reservedPorts.has(next) && !(await isInUse({ host, port: next }))) return { host, port: next };
  return undefined;
}

export async function isInUse({ host, port }: Address): Promise<boolean> {
  const server = createServer();
  try {
    await once(server.listen({ host, port, exclusive: true }), 'listening');
    return false;
  } catch (error) {
    return typeof error === 'object' && error !== null && 'code' in error && error.code === 'EADDRINUSE';
  } finally {
    server.close();
  }
}
