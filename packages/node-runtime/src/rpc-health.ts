// The standard gRPC health service. Nodes also use its `service` field to ask each other three questions: whether a
// process is alive, whether a data directory is in use, and whether a starting process conflicts with this one.
// Commands ask a fourth: where the data directory is, in which they find a generated secret.

import { Metadata, type ServerWritableStream, status } from '@grpc/grpc-js';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import {
  type HealthCheckRequest,
  type HealthCheckResponse,
  type HealthServer,
  HealthCheckResponse_ServingStatus as ServingStatus,
} from './gen/grpc/health/v1/health.js';
import type { Health } from './health.js';

/** The interval at which health is polled for a watching client. */
const WATCH_EVERY_MS = 1000;

/** The limit on concurrent watchers. A node has only a few probes. */
const WATCHERS_MAX = 64;

export interface GrpcHealthOptions {
  readonly health: Health;
  readonly clock: Clock;
  /** A service name that always returns SERVING, so that peers can check whether this process is alive. */
  readonly processId?: string | undefined;
  /** The id of this process's data directory. */
  readonly directoryId?: string | undefined;
  /** The data directory to reveal to callers without a secret. */
  readonly dataPath?: string | undefined;
  /** Called with the address of a process that is starting on a copy of this data directory. */
  readonly onCopy?: (caller: string) => void;
  /** Called when a starting process introduces itself. */
  readonly onNewcomer?: (newcomer: Newcomer, caller: string) => void;
}

/** A process that is starting, and has not registered in the cluster yet. */
export interface Newcomer {
  readonly clusterName: string;
  readonly nodeId: number;
  readonly processId: string;
}

/** The service name that asks for the data directory, and the trailer of the response that has it. */
export const DATA_PATH_QUESTION = 'data-path';
export const DATA_PATH_KEY = 'robustmq-data-path-bin';

const DIRECTORY_PREFIX = 'data-directory/';

/**
 * Returns the service name for a health check that asks: does a process other than `callerId` use a data directory with
 * this id?
 */
export const directoryProbeName = (directoryId: string, callerId: string): string =>
  `${DIRECTORY_PREFIX}${directoryId}/${callerId}`;

const NEWCOMER_PREFIX = 'newcomer/';

/** The service name with which a starting process introduces itself. The response is ignored. */
export const introductionName = ({ clusterName, nodeId, processId }: Newcomer): string =>
  `${NEWCOMER_PREFIX}${clusterName}/${nodeId}/${processId}`;

function newcomerOf(service: string): Newcomer {
  const [clusterName = '', nodeId = '', processId = ''] = service.slice(NEWCOMER_PREFIX.length).split('/');
  return { clusterName, nodeId: Number(nodeId), processId };
}

/** Implements grpc.health.v1 for the whole server (the empty service name). Individual services are not reported. */
export function grpcHealth(options: GrpcHealthOptions) {
  const { health, clock, processId, directoryId, dataPath, onCopy = () => {}, onNewcomer = () => {} } = options;
  const isFromDirectoryCopy = (service: string): boolean => {
    if (directoryId === undefined || !service.startsWith(`${DIRECTORY_PREFIX}${directoryId}/`)) return false;
    return service !== directoryProbeName(directoryId, processId ?? '');
  };
  const watchers = new Set<Watcher>();
  const service: HealthServer = {
    check: (call, callback) => {
      if (call.request.service === processId) return callback(null, { status: ServingStatus.SERVING });
      if (isFromDirectoryCopy(call.request.service)) {
        onCopy(call.getPeer());
        return callback(null, { status: ServingStatus.SERVING });
      }
      if (call.request.service.startsWith(NEWCOMER_PREFIX)) {
        onNewcomer(newcomerOf(call.request.service), call.getPeer());
        return callback(null, { status: ServingStatus.SERVING });
      }
      if (call.request.service === DATA_PATH_QUESTION && dataPath !== undefined) {
        const trailers = new Metadata();
        trailers.set(DATA_PATH_KEY, Buffer.from(dataPath));
        return callback(null, { status: ServingStatus.SERVING }, trailers);
      }
      if (call.request.service !== '') return callback({ code: status.NOT_FOUND, details: UNKNOWN_SERVICE });
      servingStatus(health).then((state) => callback(null, { status: state }), callback);
    },
    watch: (call) => {
      if (watchers.size >= WATCHERS_MAX) {
        call.emit('error', {
          code: status.RESOURCE_EXHAUSTED,
          details: `the limit of ${WATCHERS_MAX} watchers is reached`,
        });
        return;
      }
      // The specification requires a watch on an unknown service to stay open, because the service may appear later.
      const isKnown = call.request.service === '';
      const state = isKnown ? () => servingStatus(health) : async () => ServingStatus.SERVICE_UNKNOWN;
      const watcher = new Watcher(call, { state, clock });
      watchers.add(watcher);
      call.on('close', () => {
        watcher.stop();
        watchers.delete(watcher);
      });
      watcher.poll();
    },
  };
  return {
    service,
    close: () => {
      for (const watcher of watchers) watcher.end();
      watchers.clear();
    },
  };
}

const UNKNOWN_SERVICE = 'only the health of the whole server is available: use an empty service name';

class Watcher {
  readonly #call: ServerWritableStream<HealthCheckRequest, HealthCheckResponse>;
  readonly #state: () => Promise<ServingStatus>;
  readonly #clock: Clock;
  #timer: Timer | undefined;
  #lastSent: ServingStatus | undefined;
  #isStopped = false;

  constructor(
    call: ServerWritableStream<HealthCheckRequest, HealthCheckResponse>,
    { state, clock }: { readonly state: () => Promise<ServingStatus>; readonly clock: Clock },
  ) {
    this.#call = call;
    this.#state = state;
    this.#clock = clock;
  }

  /** Sends the state if it has changed, and schedules the next poll. */
  poll(): void {
    void this.#state().then((state) => {
      if (this.#isStopped) return;
      if (state !== this.#lastSent) this.#call.write({ status: state });
      this.#lastSent = state;
      this.#timer = this.#clock.setTimer(WATCH_EVERY_MS, () => this.poll());
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  end(): void {
    this.stop();
    if (this.#lastSent !== ServingStatus.SERVICE_UNKNOWN) this.#call.write({ status: ServingStatus.NOT_SERVING });
    this.#call.end();
  }
}

async function servingStatus(health: Health): Promise<ServingStatus> {
  const report = await health.report();
  return report.status === 'ready' ? ServingStatus.SERVING : ServingStatus.NOT_SERVING;
}
