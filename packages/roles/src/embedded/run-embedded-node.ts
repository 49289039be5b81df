// Runs a node inside an application. It has the server's startup steps, except for those that affect the whole process:
// signal handlers, exiting, garbage collector tuning and the terminal.

import { type LoadedConfig, type RunContext, RuntimeError } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { onAbort } from '@robustmq/stdx/on-abort';
import { pause } from '@robustmq/stdx/pause';
import { EMBEDDED_ADVICE } from '../data-directory/server-address-file.js';
import { type Node, runNode, runsRole } from '../node/node.js';
import { STEPS } from '../node/startup-step-names.js';
import { runBrokers } from '../start/broker/broker-restart-loop.js';
import { admitNode } from '../start/meta/admission.js';
import { connectMetaRole, metaHint, startMetaRole } from '../start/meta/meta-role.js';
import { becomeReady, startGrpc, startRegistration } from '../start/registration/node-startup.js';
import { startJournalRole } from '../start/storage/journal-role.js';
import { type EmbeddedBrokerHost, startEmbeddedBroker } from './embedded-broker-role.js';
import { nodeLogger } from './node-logger.js';

export type EmbeddedNode = Pick<Node, 'health' | 'metrics' | 'config' | 'clock' | 'tls' | 'facts'>;

export interface EmbeddedNodeOptions {
  /** Returns the settings, including those that the node has learned by joining a cluster, such as its id. */
  readonly load: () => LoadedConfig;
  readonly version: string;
  readonly logger: Logger;
  readonly host: EmbeddedBrokerHost;
  /** Requests a graceful shutdown. */
  readonly signal: AbortSignal;
  readonly onReady: (node: EmbeddedNode) => void;
  /** Whether the application's first start is over. Nobody waits for a later one, so that has no deadline. */
  readonly hasStarted: () => boolean;
}

/** Resolves when the node has closed after the signal. Rejects, also after closing, if the node fails. */
export async function runEmbeddedNode(options: EmbeddedNodeOptions): Promise<void> {
  const { load, version, logger, signal } = options;
  const loaded = load();
  const stop = new AbortController();
  const requestStop = () => stop.abort({ kind: 'signal', signal: 'SIGTERM' }); // the reason of a graceful shutdown
  onAbort(signal, requestStop);
  // A server exits at its shutdown deadline, but an application must not. The stores are closed instead, which fails
  // the calls that still wait for peers.
  const forceClose = new AbortController();
  onAbort(
    stop.signal,
    () => void pause(systemClock, loaded.config.shutdown.deadline_ms, forceClose.signal).then(() => forceClose.abort()),
  );
  const context: Required<RunContext> = {
    environment: { settings: {}, noColor: true, debug: false },
    stopSignal: stop.signal,
    shutdownRequested: () => new Promise((resolve) => onAbort(stop.signal, () => resolve(stop.signal.reason))),
    fail: (error) => stop.abort({ kind: 'failure', error }),
    onHangUp: () => {},
    adopt: () => {},
  };
  try {
    await runNode({
      app: { name: 'robust-server', version, serve: (node) => serve(node, options) },
      context,
      loaded,
      load,
      embedded: { log: nodeLogger(logger), forceClose: forceClose.signal },
    });
  } catch (error) {
    context.fail(error); // no effect after a shutdown request or an earlier failure
    if (error instanceof RuntimeError && error.code !== 'INTERRUPTED' && signal.aborted) logger.warn(error.message);
  } finally {
    signal.removeEventListener('abort', requestStop);
    forceClose.abort();
  }
  if (stop.signal.reason?.kind === 'failure') throw stop.signal.reason.error;
}

async function serve(node: Node, { host, onReady, hasStarted }: EmbeddedNodeOptions): Promise<void> {
  const { steps } = node;
  steps.hasDeadline = !hasStarted();
  const rpc = await steps.step(STEPS.grpc, {}, () => startGrpc(node, refuseQuery));
  const meta = await steps.step(STEPS.meta, { hint: metaHint(node) }, (signal) =>
    runsRole(node, 'meta') ? startMetaRole(node, rpc, signal) : connectMetaRole(node, signal),
  );
  await steps.step(STEPS.admission, {}, (signal) => admitNode(node, meta, signal));
  const journal = await steps.step(STEPS.journal, {}, (signal) => startJournalRole(node, meta, rpc, { signal }));
  const registration = await steps.step(STEPS.registration, {}, (signal) =>
    startRegistration(node, meta, { signal, journal }),
  );
  const standbyLimit = limitStandby(node);
  await runBrokers(node, {
    rpc,
    meta,
    registration,
    journal,
    startBroker: (...args) => startEmbeddedBroker(host, ...args),
  }).finally(() => standbyLimit.cancel());
  await steps.step(STEPS.ready, {}, () => becomeReady(node, registration));
  onReady(node);
}

/**
 * Fails the startup if the broker is still on standby at the deadline. A server may stand by forever, but an
 * application is waiting for its start to complete.
 */
function limitStandby({ clock, config, context, health, steps }: Node) {
  return clock.setTimer(config.start.deadline_ms, () => {
    if (steps.hasDeadline && health.standsBy !== undefined)
      context.fail(new RuntimeError('START_DEADLINE', `this node could not join the brokers: ${health.standsBy}`));
  });
}

/** Refuses all queries with USAGE. On that error, a command that needs only the metadata runs its operation itself. */
async function refuseQuery(): Promise<never> {
  throw new RuntimeError('USAGE', EMBEDDED_ADVICE);
}
