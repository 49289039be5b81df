// Type checks for the options that the journal, its gRPC service and its client share.

import type { ArgumentChecks } from '@robustmq/stdx/argument-checks';

/** The options that are objects, each with methods that identify it. */
const OBJECTS: Readonly<Record<string, readonly string[]>> = {
  claims: ['claim'],
  clock: ['now', 'setTimer'],
  credentials: ['_isSecure'],
  disk: ['open'],
  logger: [],
  meta: ['transact'],
  metrics: ['gauge'],
  objects: ['put'],
  offsets: ['transact'],
  prng: ['next'],
  rpc: ['mount'],
  signal: ['addEventListener'],
  storage: ['append'],
  transport: [],
};
const FUNCTIONS = ['addressOf', 'findNodes', 'onProgress', 'onShardReleased', 'onWaiting'];
const STRINGS = ['bind', 'clusterName', 'secret'];

/** Checks the options that are present, and that the required ones are. */
export function checkOptions(
  check: ArgumentChecks,
  name: string,
  options: object,
  required: readonly string[] = [],
): void {
  for (const option of new Set([...Object.keys(check.object(name, options)), ...required])) {
    const value: unknown = Reflect.get(options, option);
    if (value === undefined && !required.includes(option)) continue;
    if (Object.hasOwn(OBJECTS, option)) check.object(option, value, OBJECTS[option]);
    else if (FUNCTIONS.includes(option)) check.function(option, value);
    else if (STRINGS.includes(option)) check.string(option, value);
    else if (option === 'peers') checkPeers(check, value);
  }
}

function checkPeers(check: ArgumentChecks, peers: unknown): void {
  const entries = Object.entries(check.object('peers', peers));
  if (entries.length === 0 || entries.some(([id]) => !/^\d+$/.test(id)))
    throw check.error('peers', peers, "addresses by node id, such as { 1: 'host:port' }");
  for (const [id, address] of entries) check.nonEmptyString(`peers[${id}]`, address);
}
