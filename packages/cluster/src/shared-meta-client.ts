import { type MetaClient, MetaError } from '@robustmq/meta-raft/client';

/** Returns a client that outlives the restarts of the node, and with which the application cannot close the node's own. */
export function sharedMetaClient(current: () => MetaClient | undefined): MetaClient {
  const client = (): MetaClient => {
    const meta = current();
    if (meta === undefined) throw new MetaError('CLOSED', 'The broker is closed.');
    return meta;
  };
  const call = async <Result>(
    act: (meta: MetaClient) => Promise<Result>,
    kind: 'UNAVAILABLE' | 'OUTCOME_UNKNOWN',
  ): Promise<Result> => {
    try {
      return await act(client());
    } catch (cause) {
      const isRestarting = cause instanceof MetaError && cause.code === 'CLOSED' && current() !== undefined;
      throw isRestarting ? new MetaError(kind, 'This node is restarting. Retry later.', { cause }) : cause;
    }
  };
  return {
    get: (...args) => call((meta) => meta.get(...args), 'UNAVAILABLE'),
    range: (...args) => call((meta) => meta.range(...args), 'UNAVAILABLE'),
    put: (...args) => call((meta) => meta.put(...args), 'OUTCOME_UNKNOWN'),
    delete: (...args) => call((meta) => meta.delete(...args), 'OUTCOME_UNKNOWN'),
    transact: (...args) => call((meta) => meta.transact(...args), 'OUTCOME_UNKNOWN'),
    grantLease: (...args) => call((meta) => meta.grantLease(...args), 'UNAVAILABLE'),
    keepLeaseAlive: (...args) => call((meta) => meta.keepLeaseAlive(...args), 'UNAVAILABLE'),
    revokeLease: (...args) => call((meta) => meta.revokeLease(...args), 'OUTCOME_UNKNOWN'),
    watch: (...args) => client().watch(...args),
    close: async () => {},
  };
}
