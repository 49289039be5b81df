// The `clients list` and `clients kick` commands.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { BanStore } from '@robustmq/mqtt-broker/access';
import {
  type Config,
  EXIT_CODES,
  type ExitCode,
  formatAddress,
  type LoadedConfig,
  RuntimeError,
} from '@robustmq/node-runtime';
import {
  CLUSTER_RESPONSE_MS_MAX,
  fetchJson,
  fetchStatus,
  httpAddress,
  type MissingNode,
  withMetadata,
} from '@robustmq/roles';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';
import { type Command, command } from '../cli-parser/command-table-parser.js';
import type { Reports } from '../http-api/node-reports.js';
import { KICK_MS, kickBan } from '../operations/temporary-kick-ban.js';
import type { AccessTerminal } from './access-commands.js';
import { CONFIG_FLAGS, type ConfigFlags, JSON_FLAG } from './config-flags.js';
import { printList } from './print-list.js';

export const CLIENT_GROUP = { clients: 'list, inspect, disconnect and rewind clients' };

export interface ClientFlags {
  readonly matching?: string | undefined;
  readonly client?: string | undefined;
  readonly json?: boolean | undefined;
}

/** The poll interval while waiting for a client to be disconnected. */
const POLL_INTERVAL_MS = 100;

export interface ClientHandlers {
  readonly list: (flags: ConfigFlags & ClientFlags) => Promise<ExitCode>;
  readonly kick: (flags: ConfigFlags & ClientFlags) => Promise<ExitCode>;
}

export function clientCommands({ list, kick }: ClientHandlers): Command<Promise<ExitCode>>[] {
  return [
    command({
      typed: 'clients list',
      about: 'list the connected clients of all nodes',
      args: {},
      flags: {
        ...CONFIG_FLAGS,
        ...JSON_FLAG,
        matching: { type: 'string', describe: 'only clients whose client id, user name or address contains this text' },
      },
      examples: [{ typed: 'clients list --matching press', does: 'list the clients that match "press"' }],
      run: list,
    }),
    command({
      typed: 'clients kick <client>',
      about: `disconnect a client; it can reconnect after ${KICK_MS / 1000} seconds`,
      args: { client: { type: 'string', demandOption: true, describe: 'the client id' } },
      flags: CONFIG_FLAGS,
      examples: [
        { typed: 'clients kick press-4', does: 'disconnect once; `bans add client press-4` blocks it permanently' },
      ],
      run: kick,
    }),
  ];
}

export async function listClients(
  loaded: LoadedConfig,
  { matching = '', json }: ClientFlags,
  { print, remark }: AccessTerminal,
): Promise<ExitCode> {
  const { total, clients, missing } = await findClients(loaded, matching);
  printList(clients, {
    json,
    print,
    format: ({ clientId, username, address: from, mqtt, node }) => {
      const where = node === undefined ? '' : `, on node ${node}`;
      return `${clientId}${username === undefined ? '' : ` (${username})`} from ${from}, MQTT ${mqtt}${where}`;
    },
  });
  if (total === 0) remark(`no client is connected${missing.length > 0 ? ' to the nodes that responded' : ''}`);
  else if (total > clients.length) remark(`and ${total - clients.length} more: see --matching`);
  warnOfMissingNodes(missing, remark);
  return EXIT_CODES.ok;
}

/** Earlier versions report only their own clients. Errors: RuntimeError if the server does not respond. */
async function findClients(loaded: LoadedConfig, matching: string): Promise<Reports['clients']> {
  const address = await httpAddress(loaded);
  await fetchStatus(address); // verify that it is a RobustMQ server
  const query = new URLSearchParams({ matching });
  const url = `http://${formatAddress(address)}/clients?${query}`;
  // the server was verified above
  const response = (await fetchJson(url, {
    token: address.token,
    atMostMs: CLUSTER_RESPONSE_MS_MAX,
  })) as Reports['clients'];
  return { ...response, missing: response.missing ?? [] };
}

export function warnOfMissingNodes(missing: readonly MissingNode[], remark: AccessTerminal['remark']): void {
  for (const { node, reason } of missing) remark(`node ${node} did not respond: ${reason}`);
}

/** `config` has the address of the running cluster's metadata. */
export async function kickClient(
  { loaded, config }: { readonly loaded: LoadedConfig; readonly config: Config },
  { client = '' }: ClientFlags,
  { print }: AccessTerminal,
): Promise<ExitCode> {
  print(
    await withMetadata(config, (meta) =>
      kick(client, { meta, clock: systemClock, find: () => findClients(loaded, client) }),
    ),
  );
  return EXIT_CODES.ok;
}

interface KickDeps {
  readonly meta: MetaClient;
  readonly clock: Clock;
  readonly find: () => Promise<Reports['clients']>;
}

/**
 * Disconnects a client by banning it briefly, and describes the outcome. The ban needs only the metadata, so it works
 * even if `find` fails. Errors: STILL_CONNECTED if the disconnect is not confirmed before the ban expires; MetaError.
 */
export async function kick(client: string, { meta, clock, find }: KickDeps): Promise<string> {
  const store = new BanStore(meta, clock);
  const ban = (await store.listKept()).find(({ kind, value }) => kind === 'client' && value === client);
  const isBanned = ban !== undefined && (ban.untilMs ?? Number.POSITIVE_INFINITY) > clock.wallTime();
  // The metadata is available at this point, so the node can look up its peers.
  const found = await find().catch(() => undefined);
  // A ban that has expired by the local clock may still apply on the nodes. If the client is offline, do not replace
  // that ban with a shorter one.
  const candidates = isBanned || (ban !== undefined && isOffline(client, found));
  if (!candidates) await store.add(kickBan(client, clock));
  const connection = connectionOf(client, found);
  if (connection !== undefined) await awaitDisconnect(connection, { clock, find });
  else if (found !== undefined && found.missing.length > 0)
    throw maybeConnected(client, found.missing.map(describeMissing));
  return isBanned ? `${client} is already banned` : formatKickResult(client, found);
}

function stillConnected(connection: Connection): RuntimeError {
  const why = 'its node cannot reach the metadata, or runs an older version with a clock that is ahead';
  const advice = `Check that node with \`status\`, or use \`bans add client ${connection.clientId}\``;
  return new RuntimeError(
    'STILL_CONNECTED',
    `${formatConnection(connection)} is still connected after ${KICK_MS / 1000} s: ${why}. ${advice}`,
  );
}

function maybeConnected(client: string, why: readonly string[]): RuntimeError {
  const advice = `Retry when all nodes respond, or use \`bans add client ${client}\``;
  return new RuntimeError('STILL_CONNECTED', `${client} may still be connected: ${why.join('; ')}. ${advice}`);
}

const describeMissing = ({ node, reason }: MissingNode): string => `node ${node} did not respond (${reason})`;

type Connection = Reports['clients']['clients'][number];

const connectionOf = (client: string, found: Reports['clients'] | undefined): Connection | undefined =>
  found?.clients.find(({ clientId }) => clientId === client);

function formatConnection({ clientId, address, node }: Connection): string {
  return `${clientId} from ${address}${node === undefined ? '' : ` on node ${node}`}`;
}

/** Polls for the duration of the ban. Errors: STILL_CONNECTED. */
async function awaitDisconnect(
  connection: Connection,
  { clock, find }: Pick<KickDeps, 'clock' | 'find'>,
): Promise<void> {
  const untilMs = clock.now() + KICK_MS;
  for (;;) {
    const seen = await findConnection(connection, find);
    if (seen === 'gone') return;
    if (clock.now() >= untilMs)
      throw seen === 'there' ? stillConnected(connection) : maybeConnected(connection.clientId, [seen.unknown]);
    await pause(clock, POLL_INTERVAL_MS);
  }
}

async function findConnection(
  { clientId, address, node }: Connection,
  find: KickDeps['find'],
): Promise<'there' | 'gone' | { readonly unknown: string }> {
  try {
    const found = await find();
    const now = connectionOf(clientId, found);
    if (now !== undefined) return now.address === address ? 'there' : 'gone'; // it reconnected
    const missing = found.missing.find((one) => one.node === node);
    return missing === undefined ? 'gone' : { unknown: describeMissing(missing) };
  } catch (error) {
    return { unknown: errorMessage(error) };
  }
}

/** Formats the outcome of a kick. If the lookup succeeded, `found` has the clients whose id contains `client`. */
export function formatKickResult(client: string, found: Reports['clients'] | undefined): string {
  const it = connectionOf(client, found);
  if (it !== undefined) return `${formatConnection(it)} is disconnected`;
  return isOffline(client, found) ? `${client} was not connected` : `${client} is disconnected, if it was connected`;
}

/** Whether the client is certainly offline, which requires complete responses from all nodes. */
function isOffline(client: string, found: Reports['clients'] | undefined): boolean {
  if (found === undefined || found.missing.length > 0 || found.total > found.clients.length) return false;
  return connectionOf(client, found) === undefined;
}
