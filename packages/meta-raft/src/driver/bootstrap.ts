// Bootstraps a cluster from fresh nodes (founders) that have the same peer list.
//
// Each founder introduces itself to every other founder, and persists the incarnation that it sees for each id. Once a
// founder has seen all the others, it is *agreed*: it accepts no other incarnation for any of them.
//
// A founder creates the cluster when all founders are agreed on the same incarnations. It also does so when it learns
// that another founder has created the cluster. Unreachable peers never cause a bootstrap.
//
// An introduction reports only durable state, so an agreed founder is still agreed after a crash. Because all founders
// agree on the same incarnations, log entry 1 is identical on all of them.
//
// If a founder loses its directory before any founder is agreed, it simply introduces itself again. A later loss blocks
// the bootstrap. All founders must then restart with empty directories, which is safe because no data exists yet.

import type { Logger } from '@robustmq/stdx/logger';
import type { NodeId } from '../core/types.js';
import { MetaError } from '../errors.js';
import { type Introduction, introductionOf } from './bootstrap-handshake.js';
import { clusterIdOf, type IdentityFile } from './node-identity.js';
import type { Incarnations, NodeIdentity } from './node-identity-codec.js';
import { wrongIncarnation } from './peer-incarnations.js';

export type BootstrapState =
  | { readonly state: 'meeting' | 'founded' }
  /** This node can never bootstrap the cluster, and the process should exit. */
  | { readonly state: 'refused'; readonly error: MetaError };

export class Bootstrap {
  readonly #file: IdentityFile;
  readonly #founders: readonly NodeId[];
  readonly #logger: Logger;
  /** The founders known to be agreed on the same incarnations as this node. They are queried again after a crash. */
  readonly #agreeing = new Set<NodeId>();
  /** The founders that responded but cannot be counted as agreed, each with the reason. */
  readonly #complaints = new Map<NodeId, string>();
  #refusal: MetaError | undefined;

  /** `founders` is the sorted list from the configuration, including this node. */
  constructor(file: IdentityFile, founders: readonly NodeId[], logger: Logger) {
    const { agreed, founders: seenFounders } = file.identity;
    this.#file = file;
    // The agreed list takes precedence over later configuration changes.
    this.#founders = agreed ? [...seenFounders.keys()].sort((a, b) => a - b) : founders;
    this.#logger = logger;
  }

  get state(): BootstrapState {
    if (this.#file.identity.clusterId !== undefined) return { state: 'founded' };
    return this.#refusal ? { state: 'refused', error: this.#refusal } : { state: 'meeting' };
  }

  get founders(): readonly NodeId[] {
    return this.#founders;
  }

  get introduction(): Introduction {
    return introductionOf(this.#file, this.#founders);
  }

  /** Describes each founder that this node is waiting for, with the reason. */
  waitingFor(): string[] {
    const { node } = this.#file.identity;
    return this.#founders
      .filter((founder) => founder !== node && !this.#agreeing.has(founder))
      .map((founder) => {
        const complaint = this.#complaints.get(founder);
        if (complaint !== undefined) return `node ${founder} (${complaint})`;
        const isMet = this.#file.identity.founders.has(founder);
        return isMet
          ? `node ${founder} (which has not reached all its peers yet)`
          : `node ${founder} (not reached yet)`;
      });
  }

  /** Records this node's own incarnation, and drops nodes that are no longer founders. */
  async start(): Promise<void> {
    await this.#file.change(({ agreed, founders, node, incarnation }) => {
      if (agreed) return undefined;
      const kept = [...founders].filter(([id]) => this.#founders.includes(id));
      return this.#met(new Map([...kept, [node, incarnation]]));
    });
    await this.#createClusterIfAgreed();
  }

  /** Handles a peer's introduction. Resolves when the resulting changes are durable. */
  async handleIntroduction(other: Introduction): Promise<void> {
    if (this.state.state !== 'meeting') return;
    const complaint = this.#complaintAbout(other);
    if (complaint !== undefined) {
      this.#complain(other.node, complaint);
      return;
    }
    if (other.standing === 'member') {
      await this.#handleMember(other);
      return;
    }
    await this.#file.change(({ agreed, founders }) => {
      if (agreed || founders.get(other.node) === other.incarnation) return undefined;
      return this.#met(new Map([...founders, [other.node, other.incarnation]]));
    });
    this.#compareWith(other);
    await this.#createClusterIfAgreed();
  }

  /** Records that a founder rejected this node. */
  handleRejection(node: NodeId, reason: string): void {
    this.#complain(node, reason);
  }

  #met(founders: Incarnations): Partial<NodeIdentity> {
    return { founders, agreed: this.#founders.every((id) => founders.has(id)) };
  }

  #complaintAbout({ cluster, node, founders, standing }: Introduction): string | undefined {
    const own = this.#file.identity;
    if (cluster !== own.cluster)
      return `it belongs to cluster "${cluster}", not "${own.cluster}": cluster_name must be the same on every node`;
    if (standing === 'member') return undefined;
    if (!this.#founders.includes(node)) return 'it is not among the founders';
    if (JSON.stringify(founders) !== JSON.stringify(this.#founders))
      return `its list of peers is ${founders.join(', ')}, here it is ${this.#founders.join(', ')}: they must be equal`;
    return undefined;
  }

  /**
   * Handles the introduction of an existing member. If this node's incarnation is not one of the cluster's founders,
   * this node must neither bootstrap nor vote.
   */
  async #handleMember({ node: member, met: seenFounders, clusterId }: Introduction): Promise<void> {
    const { node, incarnation, agreed, founders } = this.#file.identity;
    if (agreed && isEqual(seenFounders, founders) && clusterId === clusterIdOf(this.#file.identity.cluster, founders)) {
      await this.#createCluster();
      return;
    }
    const expected = seenFounders.get(node);
    if (expected !== undefined && expected !== incarnation) {
      this.#refusal = wrongIncarnation(node, { expected, incarnation });
      return;
    }
    const message = `Node ${node} has an empty metadata directory and is configured to bootstrap a cluster, but node ${member} already belongs to one. To join that cluster, start this node with meta.join = true and an id that was never used in it.`;
    this.#refusal = new MetaError('ALREADY_FOUNDED', message);
  }

  #compareWith(other: Introduction): void {
    const { node, incarnation, agreed, founders, cluster } = this.#file.identity;
    const known = founders.get(other.node);
    const ofMe = other.met.get(node);
    if (other.standing === 'agreed' && ofMe !== undefined && ofMe !== incarnation) {
      const lost = wrongIncarnation(node, { expected: ofMe, incarnation });
      const advice =
        'If the cluster never served requests, empty the metadata directories of all founders and restart them.';
      this.#refusal = new MetaError('WRONG_INCARNATION', `${lost.message} ${advice}`);
    } else if (known !== other.incarnation) {
      this.#complain(other.node, 'its data directory differs from the one that the founders agreed on');
    } else if (agreed && other.standing === 'agreed' && !isEqual(other.met, founders)) {
      const message = `The founders of "${cluster}" saw different directories for the same node, because one was emptied during bootstrap; no cluster was created. Empty the metadata directory of every founder, and restart them.`;
      this.#refusal = new MetaError('WRONG_INCARNATION', message);
    } else if (agreed && other.standing === 'agreed') {
      this.#complaints.delete(other.node);
      this.#agreeing.add(other.node);
    } else {
      this.#complaints.delete(other.node);
    }
  }

  /**
   * Creates the cluster once all founders are agreed on the same incarnations. From then on every founder rejects other
   * incarnations, so no founder can be replaced unnoticed before its first vote.
   */
  async #createClusterIfAgreed(): Promise<void> {
    const { node, agreed } = this.#file.identity;
    if (agreed && this.#founders.every((id) => id === node || this.#agreeing.has(id))) await this.#createCluster();
  }

  async #createCluster(): Promise<void> {
    await this.#file.change(({ cluster, clusterId, founders }) =>
      clusterId === undefined ? { clusterId: clusterIdOf(cluster, founders) } : undefined,
    );
  }

  /** Records why a founder cannot be counted, and logs each reason once. */
  #complain(node: NodeId, complaint: string): void {
    if (this.#complaints.get(node) === complaint) return;
    this.#complaints.set(node, complaint);
    this.#logger.warn({ peer: node, complaint }, 'a founder cannot be counted yet');
  }
}

function isEqual(a: Incarnations, b: Incarnations): boolean {
  return a.size === b.size && [...a].every(([node, incarnation]) => b.get(node) === incarnation);
}
