// A node: what every role stands on, opened before the first step and closed after the last.

import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import type { Bridge } from '@robustmq/bridges';
import type { MetaClient } from '@robustmq/meta-raft/client';
import type { RunningBroker } from '@robustmq/mqtt-broker';
import type { ProcessNumbers } from '@robustmq/mqtt-broker/processes';
import {
  type Config,
  createLogger,
  createMetrics,
  type DataDirectory,
  Health,
  type LoadedConfig,
  type NodeLogger,
  type NodeMetrics,
  openDataDirectory,
  otherStorages,
  type RunContext,
  StartSteps,
} from '@robustmq/node-runtime';
import type { BrokerOrder, ConnectedClients } from '@robustmq/node-runtime/rpc-nodes';
import { loadRpcTls, type RpcTls } from '@robustmq/node-runtime/tls';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { watchExpiry } from '@robustmq/stdx/expiry-report';
import { onAbort } from '@robustmq/stdx/on-abort';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { type Disk, nodeDisk } from '@robustmq/wal';
import type { SilentNodes } from '../claim/silent-nodes.js';
import { forgetServerBefore, noteServer } from '../data-directory/running-server.js';
import { carryOutRecovery } from '../recovery/apply-recovery.js';
import { mendWithoutLoss } from '../recovery/lossless-repair.js';
import { OrderWatch } from '../recovery/recovery-request.js';
import { randomSeed } from '../rpc-clients/random-seed.js';
import type { AllNodes } from './all-nodes.js';
import type { BridgeReport } from './bridge-report.js';
import type { MessageCopies } from './message-copies.js';
import { registerHealthMetric } from './metrics.js';
import type { OrphanReport } from './orphaned-queues.js';
import { preloadPlugins } from './plugin-modules.js';
import { type Reload, type Reloadable, reloadOnHangUp } from './reload.js';

/** A file of the dashboard, as the bundler has packed it (scripts/pages.mjs). */
export interface Page {
  /** `/`, or a name that changes with the content. */
  readonly path: string;
  /** The type as in the header content-type. */
  readonly type: string;
  /** The compressed content, in Base64. */
  readonly gzip: string;
}

export interface AppIdentity {
  /** The name as it is typed: robust-server. */
  readonly name: string;
  readonly version: string;
  /** The dashboard; without it the server shows none. */
  readonly pages?: readonly Page[];
}

export interface Node {
  readonly app: AppIdentity;
  readonly loaded: LoadedConfig;
  readonly config: Config;
  /** The roles of this node. A broker drops the role journal where other nodes keep messages (keeps-messages.ts). */
  readonly roles: Set<Config['roles'][number]>;
  readonly log: NodeLogger;
  readonly metrics: NodeMetrics;
  readonly health: Health;
  readonly steps: StartSteps;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly disk: Disk;
  readonly directory: DataDirectory;
  readonly context: Required<RunContext>;
  /** Aborts when this node is to start anew without others that are lost (recovery-request.ts). */
  readonly recalled: AbortSignal;
  /** Drawn at every start: others ask for it to learn whether this very process lives. */
  readonly processId: string;
  /** How nodes speak to each other; undefined: in plain text. */
  readonly tls: RpcTls | undefined;
  /** The addresses of this node by service (`mqtt`, `ws`, `http`, `grpc`); filled as listeners open. */
  readonly addresses: Map<string, string>;
  /**
   * Parts that take other settings at SIGHUP; filled by roles. The first that refuses them keeps the rest from
   * changing.
   */
  readonly reloadable: Reloadable[];
  /**
   * The configuration that was read at the last SIGHUP: a broker that begins anew has its rules and limits from there.
   */
  readonly reread: { config?: Config };
  /** Commands for people to try, for the first screen; filled by roles. */
  readonly firstSteps: string[];
  /** Further facts for people; filled by roles. */
  readonly facts: NodeFacts;
}

export interface NodeFacts {
  /** The metadata, once it has answered. */
  meta?: MetaClient;
  /** The broker, while one runs here. */
  broker?: RunningBroker;
  /** The wall time at which it started. */
  brokerStartedMs?: number;
  /** Answers the questions of the dashboard of any node. */
  ask?: (question: string, input: unknown) => Promise<object>;
  /** How the bridges are that this node has now; undefined where none is configured. */
  bridges?: () => Promise<readonly BridgeReport[]>;
  /** All configured bridges, whichever node runs them now. */
  startedBridges?: readonly Bridge[];
  /** The queues on this node that no bridge reads. */
  orphanedQueues?: () => Promise<OrphanReport[]>;
  /** The node for which this one stands by, and where clients connect there. */
  activeBroker?: { readonly node: number; readonly mqtt?: string | undefined } | undefined;
  /** Clients that are connected. */
  connections?: () => number;
  /** The brokers that serve together; undefined when one is alone. */
  brokers?: () => RunningBroker['cluster'];
  /** The processes that hold the connections of clients; undefined while the server has its own process alone. */
  processes?: () => readonly ProcessNumbers[];
  /** Connected clients with the text in their id, user name or address. */
  clients?: (matching: string) => ConnectedClients;
  /** Sessions that this broker has. */
  sessions?: () => number;
  /** Has the broker send clients to the others; rejects with the reason why it cannot. */
  order?: (order: BrokerOrder) => Promise<void>;
  /** An operator had this node send its clients away, and it takes none. */
  isDrained?: () => boolean;
  /** Reads the configuration again; rejects with the reason where it stays as it was. */
  reload?: Reload;
  /** Answers for all nodes. */
  allNodes?: AllNodes;
  /** Nodes that served clients, and cannot be reached though nobody has stopped them. */
  silentNodes?: SilentNodes;
  /** Nodes that were removed from the members of the metadata; undefined without the role meta. */
  removedMembers?: () => readonly number[];
  /** The number of nodes with messages; undefined where there is one, or where another storage has them. */
  copies?: () => Promise<MessageCopies | undefined>;
}

export interface RunNodeOptions {
  readonly app: AppIdentity & { readonly serve: (node: Node) => Promise<void> };
  readonly context: Required<RunContext>;
  readonly loaded: LoadedConfig;
  /** Reads the configuration again, from the places of the first time. */
  readonly load: () => LoadedConfig;
}

/**
 * Starts the roles of an app, waits for the wish to stop, and closes everything in reverse; anew after a recovery, and
 * once when damaged files could be made again without a loss.
 */
export async function runNode(options: RunNodeOptions): Promise<undefined> {
  const { loaded, app, context } = options;
  let isMended = false;
  for (;;) {
    try {
      if ((await liveOnce(options)) !== 'recalled') return undefined;
    } catch (error) {
      if (isMended || context.stopSignal.aborted) throw error;
      await mendWithoutLoss(error, { loaded, app, noColor: context.environment.noColor });
      isMended = true;
    }
  }
}

/** Runs the node once. All that is opened here is closed at the end, the last part first. */
async function liveOnce(options: RunNodeOptions): Promise<'recalled' | 'stopped'> {
  const { app, context: ofProcess, loaded, load } = options;
  const { config } = loaded;

  // The log of this run.
  const { noColor } = ofProcess.environment;
  const log = createLogger({ log: config.log, fields: { node: config.node_id }, noColor });
  const quiet = quietOnTerminal(log, config);
  quiet.begin();
  log.info(
    { version: app.version, pid: process.pid, roles: config.roles },
    `${app.name} ${app.version} starts node ${config.node_id} of ${config.cluster_name}`,
  );
  for (const warning of loaded.warnings ?? []) log.warn(warning);
  if (loaded.assumedHost !== undefined)
    log.warn(
      `other nodes are to reach this one as ${loaded.assumedHost}, the name of this machine: if they do not know that, set advertise_host to a name or an address that they know`,
    );

  // The parts that belong to this node alone: certificates, and a data directory.
  const tls = await loadRpcTls(config.grpc.tls);
  using _expiry = watchExpiry(tls?.files ?? [], systemClock, log);
  const disk = nodeDisk();
  await using directory = await openDataDirectory(
    { path: config.data_path, clusterName: config.cluster_name, nodeId: config.node_id, metadata: config.meta.backend },
    { disk, log },
  );
  await forgetServerBefore(disk, config.data_path);
  await carryOutRecovery(config, { disk, log });

  // Ends of this run: a signal, a part that fails, or the order to go on without lost nodes.
  using orders = new OrderWatch(config.data_path, { disk, clock: systemClock });
  const recalled = orders.given;
  const context = { ...ofProcess, fail: (error: unknown) => void (recalled.aborted || ofProcess.fail(error)) };
  const signal = AbortSignal.any([context.stopSignal, recalled]);

  // The roles start in steps.
  await using steps = new StartSteps({
    ...{ log, signal, deadlineMs: config.start.deadline_ms },
    level: log.show ? 'debug' : 'info',
  });
  context.adopt({ log, shutdownDeadlineMs: config.shutdown.deadline_ms, activity: () => steps.activity });
  const node: Node = {
    roles: new Set(config.roles),
    ...{ app, loaded, config, log, steps, disk, directory, context, recalled, tls },
    metrics: createMetrics({ node: String(config.node_id) }),
    health: new Health({ checks: checksOf(config), starting: () => steps.inWords }),
    clock: systemClock,
    prng: createPrng(randomSeed()),
    processId: randomUUID(),
    addresses: new Map(),
    reloadable: [],
    reread: {},
    firstSteps: [],
    facts: {},
  };
  registerHealthMetric(node);
  node.facts.reload = reloadOnHangUp(node, load);
  try {
    return await serveUntilStopped(app, node, quiet);
  } finally {
    await noteServer(node); // before anything is closed: who asks for a stop now is to wait
  }
}

async function serveUntilStopped(
  { serve }: RunNodeOptions['app'],
  node: Node,
  quiet: QuietLog,
): Promise<'recalled' | 'stopped'> {
  const { context, recalled, log, steps, health } = node;
  try {
    await preloadPlugins(node);
    await serve(node);
    await noteServer(node);
    log.info({ ...Object.fromEntries(node.addresses), tookMs: Math.round(steps.elapsedMs) }, 'ready');
  } catch (error) {
    const hasStoodBy = health.standsBy !== undefined && context.stopSignal.aborted; // it was started, and did its part
    if (!hasStoodBy && (context.stopSignal.aborted || !recalled.aborted)) {
      health.stopping(); // its ports may be open already
      throw error;
    }
  }
  quiet.end();
  const reason = await Promise.race([context.shutdownRequested(), whenAborted(recalled)]);
  health.stopping();
  if (reason === 'recalled') log.warn('this node starts anew, to go on without nodes that are lost');
  else log.info(reason.kind === 'signal' ? `${reason.signal}: stopping` : 'a part of the node failed: stopping');
  quiet.begin();
  return reason === 'recalled' ? 'recalled' : 'stopped';
}

interface QuietLog {
  begin(): void;
  end(): void;
}

/**
 * Keeps reports of starting and stopping off a terminal, where the first screen replaces them: only warnings are
 * written. With log.level = debug everything is.
 */
function quietOnTerminal(log: NodeLogger, { log: { level } }: Config): QuietLog {
  if (log.show === undefined || level !== 'info') return { begin: () => {}, end: () => {} };
  return { begin: () => log.setLevel('warn'), end: () => log.setLevel(level) };
}

function whenAborted(recalled: AbortSignal): Promise<'recalled'> {
  return new Promise((resolve) => onAbort(recalled, () => resolve('recalled')));
}

/** Checks that must pass before clients may be sent here. */
function checksOf({ roles }: Config): readonly string[] {
  const byRole = { meta: [], journal: ['storage'], broker: ['storage', 'listeners'] } as const;
  return [...new Set(['metadata', 'registration', ...roles.flatMap((role) => byRole[role])])];
}

/** Whether this node carries the role; the journal counts only where messages go through it. */
export function takesPart({ config, roles }: Pick<Node, 'config' | 'roles'>, role: Config['roles'][number]): boolean {
  const usesJournal = config.storage.type === 'journal' || otherStorages(config).has('journal');
  return roles.has(role) && (role !== 'journal' || usesJournal);
}

export const pathOf = (node: Node, name: string): string => join(node.config.data_path, name);

/**
 * Closes once: when it is asked to, or already when the node is recalled. Calls that wait for lost nodes have to fail
 * at once then, and not at the end of their patience.
 */
export function closesWhenRecalled(
  { recalled }: Pick<Node, 'recalled'>,
  close: () => Promise<void>,
): () => Promise<void> {
  let closing: Promise<void> | undefined;
  const once = () => {
    recalled.removeEventListener('abort', onRecalled); // a node lives longer than its brokers
    closing ??= close();
    return closing;
  };
  const onRecalled = () => void once().catch(() => {}); // who disposes of it is told
  onAbort(recalled, onRecalled);
  return once;
}
