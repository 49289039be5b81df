import type { BrokerOptions } from './options.js';
import type { BrokerLogger } from './program-log.js';
import type { StartBrokerDeps } from './start-broker.js';

export interface CreateBrokerOptions
  extends BrokerOptions,
    Partial<
      Omit<
        StartBrokerDeps,
        | 'clock'
        | 'logger'
        | 'storage'
        | 'meta'
        | 'clusterId'
        | 'onClosed'
        | 'beforeListening'
        | 'onProgress'
        | 'onWarnings'
        | 'openListener'
        | 'refusalsAt'
      >
    > {
  /**
   * The TCP port for clients; 0 is any free port. Default: none, and the broker serves this process. `listeners` has
   * more.
   */
  readonly port?: number | undefined;
  /** The address of `port`. Default `127.0.0.1`, this machine only; `0.0.0.0` or `::` for everybody. */
  readonly host?: string | undefined;
  /**
   * The directory of messages, sessions and users; made when missing, and used by one broker only. Default: memory, and
   * all is gone with the process.
   */
  readonly directory?: string | undefined;
  /**
   * Keeps messages in the place of `directory`: any driver, such as the journal. It stays yours, to be closed after the
   * broker.
   */
  readonly storage?: StartBrokerDeps['storage'] | undefined;
  /** Keeps sessions and users in the place of `directory`. It stays yours as well. */
  readonly meta?: StartBrokerDeps['meta'] | undefined;
  /** A logger of pino, or `console`. Default: on stderr, warnings, errors, and why a client was refused. */
  readonly logger?: BrokerLogger | undefined;
  /** Closes the broker when it aborts. */
  readonly signal?: AbortSignal | undefined;
}
