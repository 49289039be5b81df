// The value of `mqtt/bridges/nodes/<node id>`: the names of the node's bridges, and then why it does not run some.
//
//   cloud,erp,erp:excluded
//
// Earlier releases write only the names, and take `erp:excluded` for a name that matches no queue.

/**
 * Whether a node may run a bridge. With any of these values, messages are still queued for the bridge. `excluded`: the
 * bridge's `nodes` omits the node. `withheld`: the node lacks a secret or a file. `unconfigured`: the node had the
 * bridge, and was then started without shared settings; also, for a moment, a bridge that it is dropping.
 */
export type BridgeEligibility = 'eligible' | 'excluded' | 'withheld' | 'unconfigured';

/** By bridge name. */
export type BridgesOfNode = ReadonlyMap<string, BridgeEligibility>;

export function encodeBridges(bridges: BridgesOfNode): string {
  const exceptions = [...bridges].filter(([, eligibility]) => eligibility !== 'eligible');
  return [...bridges.keys(), ...exceptions.map((entry) => entry.join(':'))].join();
}

export function decodeBridges(value: Buffer | string): BridgesOfNode {
  const items = String(value).split(',').filter(Boolean);
  return new Map(
    items.map((item) => {
      const [name = '', eligibility = 'eligible'] = item.split(':');
      // A value from a later version is safe, because it is not `eligible`.
      return [name, eligibility as BridgeEligibility];
    }),
  );
}
