import { JOURNAL_KEYS } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { type NodeRegistration, otherStorages, PeerLiveness } from '@robustmq/node-runtime';
import { BrokerClaim } from '../../broker-election/active-broker-election.js';
import type { HolderAddress } from '../../broker-election/active-broker-monitor.js';
import { allowsManyBrokers } from '../../broker-election/broker-mode.js';
import { ClusterJoin } from '../../broker-election/broker-reachability.js';
import type { StandbyReason } from '../../broker-election/election-attempt.js';
import type { OwnPorts } from '../../broker-links/broker-links.js';
import type { BrokerInstance } from '../../node/broker-instance.js';
import type { Node } from '../../node/node.js';
import { retryUntilReady } from '../../rpc-clients/retry-until-ready.js';
import type { MetaRole } from '../meta/meta-role.js';
import { StandbyStatus } from './standby-status.js';

interface ClaimDeps {
  readonly instance: BrokerInstance;
  readonly meta: MetaRole;
  readonly registration: NodeRegistration;
  readonly brokerStreams: OwnPorts['grpc'];
  readonly onStandby?: (() => void) | undefined;
}

/**
 * Stands by until this node may run a broker, or until the signal aborts. The broker may be the only one or one of
 * several (mqtt.cluster.brokers).
 */
export async function claimBroker(
  node: Node,
  { instance, meta, registration, brokerStreams, onStandby }: ClaimDeps,
  signal: AbortSignal,
): Promise<BrokerClaim> {
  const { config, directory, clock, log, tls, processId } = node;
  const { grpc } = registration.record.addresses;
  const standby = new StandbyStatus(node, instance, meta.client);
  const options = {
    node: config.node_id,
    dataDirectoryId: directory.id,
    at: grpc === undefined ? undefined : { grpc, process: processId },
    hasLocalMessages: config.storage.type === 'level' || otherStorages(config).has('level'),
  } as const;
  const liveness = new PeerLiveness({ credentials: tls?.client, clock });
  try {
    const open = () => allowsManyBrokers(node, meta.client);
    const allowsPeers = await retryUntilReady(node, 'the metadata', { signal, open });
    const join = allowsPeers ? await ClusterJoin.open(node, meta.client, brokerStreams) : undefined;
    instance.directLinkAddress = join?.directLinkAddress;
    const deps = {
      meta: meta.client,
      sessions: meta.clientOf('mqtt'),
      clock,
      log: log.child({ part: 'broker' }),
      join,
      probe: (holder: HolderAddress) => liveness.ask(holder),
      onDead: (dead: number) => void revokeLeaseOfDeadNode(meta.client, dead),
      onStandby: (reason: StandbyReason) => {
        const { hasStoodBy } = instance;
        standby.enter(reason);
        if (instance.hasStoodBy !== hasStoodBy) onStandby?.();
      },
    };
    const claim = await BrokerClaim.take(options, deps, signal);
    standby.leave();
    return claim;
  } finally {
    liveness.close();
  }
}

/**
 * Revokes the lease of a dead process, so that the other journal nodes can take over immediately. A failure is
 * harmless, because the lease expires by itself.
 */
async function revokeLeaseOfDeadNode(meta: MetaClient, node: number): Promise<void> {
  const livenessKey = await meta.get(JOURNAL_KEYS.liveNode(node)).catch(() => undefined);
  if (livenessKey?.lease !== undefined) await meta.revokeLease(livenessKey.lease).catch(() => {});
}
