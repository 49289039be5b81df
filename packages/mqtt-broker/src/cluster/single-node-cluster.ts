// Creates the cluster of a standalone broker: a fixed broker list with one member, which no peer can join.
//
//   - Every start uses the same epoch, STANDALONE_EPOCH. The new process therefore owns the sessions and the session log without
//     a write, and session records name no owner.
//   - State that brokers normally share through the metadata (low watermarks, exclusive filters, the shard layout) is
//     held in memory.
//   - There is no lease, so a process pause has no effect. If a caller runs standalone brokers one after another on the
//     same storage, it must claim that storage. It must also report the time until which no other broker can take over.

import { createMemoryMeta } from '@robustmq/meta-raft/memory';
import { STANDALONE_EPOCH } from '../sessions/state/session-record.js';
import { FEATURE_LEVEL, type ListedBroker } from './broker-list.js';
import { type BrokerClusterOptions, ClusterFacade, type ClusterFacadeDeps, type Membership } from './cluster-facade.js';

export interface SingleNodeClusterDeps extends Pick<ClusterFacadeDeps, 'clock' | 'logger' | 'limitReporter'> {
  /** See StartBrokerDeps. */
  readonly leaseExpiresAtMs?: (() => number) | undefined;
  readonly leaseExpiresAtWallMs?: (() => number) | undefined;
}

const SELF: ListedBroker = {
  node: 1,
  epoch: STANDALONE_EPOCH,
  address: '',
  state: 'serving',
  unheard: new Map(),
  featureLevel: FEATURE_LEVEL,
};

const nothing = () => {};
const done = () => Promise.resolve();
const never = () => Number.POSITIVE_INFINITY;

const IDENTITY: BrokerClusterOptions = {
  clusterName: '',
  nodeId: SELF.node,
  address: SELF.address,
  secret: '',
  unconfirmedBytesMax: 0,
  network: { onTransport: nothing, dial: async () => 'refused' },
  onLost: nothing,
};

export function singleNodeCluster(deps: SingleNodeClusterDeps): ClusterFacade {
  const { clock, logger, limitReporter, leaseExpiresAtMs = never, leaseExpiresAtWallMs = never } = deps;
  const meta = createMemoryMeta({ clock });
  const fixedList: Membership = {
    epoch: STANDALONE_EPOCH,
    all: [SELF],
    peers: [],
    instances: [STANDALONE_EPOCH],
    ended: [],
    isSettling: false,
    isMetaUnresponsive: false,
    probeMeta: nothing,
    report: nothing,
    setClientAdmission: nothing,
    removed: nothing,
    abandon: nothing,
    serve: done,
    forget: done,
    leave: done,
    reportStreams: nothing,
    reportLeftWills: nothing,
    get leaseValidUntil() {
      return { nowMs: leaseExpiresAtMs(), wallMs: leaseExpiresAtWallMs() };
    },
    isListed: (epoch) => epoch === STANDALONE_EPOCH,
    fencedMeta: (client) => client,
  };
  return new ClusterFacade(IDENTITY, {
    meta,
    sessionMeta: meta,
    storages: [],
    clock,
    logger,
    limitReporter,
    fixedList,
  });
}
