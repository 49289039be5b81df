import type { NodeId } from '../../core/types.js';
import { MetaError } from '../../errors.js';
import type { LeaderCalls, ReplicatedStateAccess } from '../../service/replicated-state-access.js';
import type { SimHost, SimWorld } from './sim-event-loop.js';
import type { SimNetwork } from './sim-network.js';

export interface SimLeaderCallsDeps {
  readonly world: SimWorld;
  readonly network: SimNetwork;
  readonly host: SimHost;
  readonly timeoutMs: number;
  /** Returns a node's state access, or undefined while it is down. */
  readonly accessOf: (node: NodeId) => ReplicatedStateAccess | undefined;
}

/** Creates a follower's client for the leader over the simulated network. Both requests and responses can be lost. */
export function createSimLeaderCalls(deps: SimLeaderCallsDeps): LeaderCalls {
  return {
    propose: (leader, command) =>
      call(deps, leader, (access) => access.proposeHere(Buffer.from(command), deps.timeoutMs)),
    keepLeaseAlive: (leader, id) => call(deps, leader, (access) => access.keepLeaseAliveHere(id, deps.timeoutMs)),
    leaseRemaining: (leader, id) => call(deps, leader, (access) => access.leaseRemainingHere(id, deps.timeoutMs)),
  };
}

function call<T>(
  deps: SimLeaderCallsDeps,
  leader: NodeId,
  ask: (access: ReplicatedStateAccess) => Promise<T>,
): Promise<T> {
  const { world, network, host, timeoutMs } = deps;
  return new Promise((resolve, reject) => {
    if (!network.isUp(leader)) {
      reject(new MetaError('UNAVAILABLE', 'The leader refused the connection.'));
      return;
    }
    const fire = () => reject(new MetaError('DEADLINE', 'The leader did not answer.'));
    const timer = world.schedule(timeoutMs, { host, source: 'timer', fire });
    const { life } = host;
    const answer = (settle: () => void) => {
      network.deliver(leader, host.id, () => {
        timer.cancel();
        if (host.life === life) settle();
      });
    };
    network.deliver(host.id, leader, () => {
      const access = deps.accessOf(leader);
      if (!access) return;
      ask(access).then(
        (result) => answer(() => resolve(result)),
        (error: unknown) => answer(() => reject(error)),
      );
    });
  });
}
