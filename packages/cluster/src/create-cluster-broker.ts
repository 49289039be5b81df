import { BROKER_VERSION, resolveCreateOptions } from '@robustmq/mqtt-broker/internal';
import {
  currentClusterStatus,
  type EmbeddedBrokerHost,
  type EmbeddedNode,
  runEmbeddedNode,
} from '@robustmq/roles/embedded';
import { systemClock as clock } from '@robustmq/stdx/clock';
import type { ClusterBroker, ClusterHealth } from './cluster-broker.js';
import { ClusterError, check } from './errors.js';
import { nodeSettings, SETTINGS } from './node-settings.js';
import { supervise } from './node-supervisor.js';
import type { ClusterBrokerOptions, JoiningBrokerOptions } from './options.js';
import { closedError, RejoiningBroker } from './rejoining-broker.js';
import { closeWhenSafe, type Lifecycle } from './safe-close.js';
import { sharedMetaClient } from './shared-meta-client.js';

/** Options of createBroker() that a node provides itself. */
const UNSUPPORTED = ['storage', 'storages', 'meta', 'sessions', 'metrics', 'clock', 'prng', 'newClientId'];

/**
 * Starts one node of a cluster inside an application: a metadata member, a journal node and an MQTT broker.
 *
 * ```js
 * const broker = await createClusterBroker({ join: ['node1', 'node2', 'node3'], secret, directory: './data', port: 1883 });
 * ```
 *
 * Resolves when the node serves clients. That needs all nodes of `join` or `peers` at the first start, and a majority afterwards.
 *
 * Errors: INVALID_ARGUMENT, ADDRESS_IN_USE, DIRECTORY_IN_USE, DIRECTORY_MISMATCH, UNAVAILABLE, FAILED, the signal's
 * reason, and MqttError INVALID_OPTION for an option of createBroker(). Nothing is left open after an error.
 */
export async function createClusterBroker(
  options: ClusterBrokerOptions | JoiningBrokerOptions,
): Promise<ClusterBroker> {
  const given = { ...check.object('options', options) };
  const load = () => nodeSettings(given);
  load(); // invalid options are reported first
  const onError = check.function('onError', options.onError ?? (() => {}));
  const { brokerOptions, logger, refusalLogLevel, signal } = resolveCreateOptions(brokerOptionsIn(options));

  const closing = new AbortController();
  // The workers close first, because their handlers may still publish.
  const requestClose = (): void => void (broker.workers.close()?.then(() => closing.abort()) ?? closing.abort());
  signal?.addEventListener('abort', requestClose);
  const broker = new RejoiningBroker(brokerOptions, { clock, logger, closed: closing.signal });
  const host: EmbeddedBrokerHost = {
    hooks: brokerOptions.hooks ?? {},
    refusalLogLevel,
    brokerOptions: () => broker.options,
    prepare: (instance) => broker.prepare(instance),
    onServing: (instance, stopped) => broker.onServing(instance, stopped),
  };
  return await new Promise((resolve, reject) => {
    let node: EmbeddedNode | undefined;
    const onReady = (ready: EmbeddedNode): void => {
      node = ready;
      const running = () => (closing.signal.aborted ? undefined : node);
      resolve(handleOf(broker, { clock, logger, closing: closing.signal, node: running, close }));
    };
    const hasStarted = () => node !== undefined;
    const run = () =>
      runEmbeddedNode({ load, version: BROKER_VERSION, logger, host, signal: closing.signal, onReady, hasStarted });
    const stopped = supervise(run, { clock, logger, signal: closing.signal, hasStarted });
    const close = async (): Promise<void> => {
      requestClose();
      await stopped;
    };
    void stopped.then((error) => {
      closing.abort();
      void broker.workers.close();
      signal?.removeEventListener('abort', requestClose);
      if (node === undefined) reject(error ?? signal?.reason);
      else if (error !== undefined) {
        logger.error({ code: error.code }, `this node has stopped: ${error.message}`);
        onError(error);
      }
    });
  });
}

function brokerOptionsIn(options: ClusterBrokerOptions | JoiningBrokerOptions): object {
  const entries = Object.entries(options).filter(([name]) => !Object.hasOwn(SETTINGS, name) && name !== 'onError');
  for (const [name, value] of entries)
    if (value && UNSUPPORTED.includes(name))
      throw new ClusterError('INVALID_ARGUMENT', `${name} is not an option of createClusterBroker(): remove it`);
  return Object.fromEntries(entries);
}

function handleOf(broker: RejoiningBroker, lifecycle: Lifecycle): ClusterBroker {
  const { node, close } = lifecycle;
  return {
    meta: sharedMetaClient(() => node()?.facts.meta),
    get addresses() {
      return broker.latest.addresses;
    },
    get admin() {
      return broker.latest.admin;
    },
    get cluster() {
      return broker.latest.cluster;
    },
    get connectionCount() {
      return broker.latest.connectionCount;
    },
    get queues() {
      return broker.latest.queues;
    },
    get stats() {
      return broker.latest.stats;
    },
    publish: (message) => broker.publish(message),
    subscribe: (...args) => broker.subscribe(...args),
    consume: (...args) => broker.consume(...args),
    work: (...args) => (node() ? broker.workers.start(...args) : Promise.reject(closedError())),
    request: (...args) => broker.request(...args),
    reply: (...args) => broker.reply(...args),
    attachWebSocket: (...args) => broker.attachWebSocket(...args),
    acceptStream: (...args) => broker.latest.acceptStream(...args),
    reconfigure: (changes) => broker.reconfigure(changes),
    checkAccess: (request) => broker.call((instance) => instance.checkAccess(request)),
    recheckPermissions: async () => {
      if (broker.isServing) await broker.latest.recheckPermissions(); // otherwise no client is connected
    },
    health: () => healthOf(node(), broker),
    metrics: async () => {
      const { metrics } = node() ?? {};
      if (metrics === undefined) throw closedError();
      return await metrics.expose();
    },
    close,
    closeWhenSafe: (options = {}) => closeWhenSafe(options, lifecycle),
    [Symbol.asyncDispose]: close,
  };
}

async function healthOf(node: EmbeddedNode | undefined, broker: RejoiningBroker): Promise<ClusterHealth> {
  if (node === undefined) return { ready: false, problems: ['the broker is closed'] };
  const [report, cluster] = await Promise.all([node.health.report(), currentClusterStatus(node)]);
  const { isServing } = broker;
  const { status, checks, waitsFor = isServing ? undefined : 'this node is rejoining its cluster' } = report;
  const problems = Object.entries(checks).flatMap(([name, result]) => {
    if (!result.ok) return `${name}: ${result.reason}`;
    return result.degraded && name !== 'cluster' ? `${name}: ${result.detail}` : [];
  });
  problems.push(...cluster.problems.map((problem) => `cluster: ${problem}`));
  return {
    ready: status === 'ready' && isServing,
    problems: waitsFor === undefined ? problems : [waitsFor, ...problems],
    ...(cluster.faultTolerance && { faultTolerance: cluster.faultTolerance }),
  };
}
