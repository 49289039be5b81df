// Checks the invariants that must always hold for a Raft group:
//
//   election safety: a term has at most one leader (Raft §5.2)
//   log matching: logs that match at a position match before it (Raft §5.3)
//   leader completeness: a leader's log contains every entry committed in earlier terms (Raft §5.4)
//   state machine safety: all nodes apply the same command at an index (Raft §5.4.3)
//   a committed entry never changes
//   votes and acknowledged entries are durable before they are sent
//   a confirmed read index covers everything committed before the read was requested

import { assert } from '@robustmq/stdx/assert';
import type { Entry, LogIndex, Message, NodeId, Term } from '../core/types.js';
import type { RaftPeer } from './simulated-raft-node.js';

interface CommittedEntry {
  readonly term: Term;
  readonly text: string;
}

export class RaftOracle {
  readonly #leaders = new Map<Term, NodeId>();
  readonly #committed: (CommittedEntry | undefined)[] = [];
  readonly #checkedCommit = new Map<NodeId, { readonly raft: unknown; readonly index: LogIndex }>();
  readonly #checkedCommands = new Map<NodeId, number>();
  readonly #expectedReads = new Map<number, LogIndex>();
  #longestState: readonly string[] = [];
  #reads = 0;
  #steps = 0;

  get committed(): number {
    return this.#committed.length;
  }

  get leaders(): number {
    return this.#leaders.size;
  }

  get reads(): number {
    return this.#reads;
  }

  check(peers: ReadonlyMap<NodeId, RaftPeer>): void {
    for (const peer of peers.values()) {
      this.#checkCommitted(peer);
      this.#checkState(peer);
    }
    for (const peer of peers.values()) this.#checkLeader(peer);
    if (++this.#steps % 50 === 0) checkLogsMatch([...peers.values()]);
  }

  expectRead(requestId: number): void {
    this.#expectedReads.set(requestId, this.#committed.length - 1);
  }

  observeReads(peer: RaftPeer): void {
    for (const read of peer.reads.splice(0)) {
      const floor = this.#expectedReads.get(read.requestId);
      if (read.index === undefined || floor === undefined) continue;
      this.#reads++;
      assert(read.index >= floor, `a read at ${read.index} misses what was committed at ${floor}`);
    }
  }

  /** Called when a node sends a message. */
  observeSent(peer: RaftPeer, message: Message): void {
    const { term, votedFor } = peer.diskHardState;
    if (message.type === 'vote-response' && message.verdict === 'granted') {
      const kept = term > message.term || (term === message.term && votedFor === message.to);
      assert(kept, `node ${peer.id} told a vote that is not on its disk`);
    }
    if (message.type === 'append-response' && message.outcome.result === 'accepted') {
      const { matchIndex } = message.outcome;
      const overtaken = term > message.term;
      assert(overtaken || peer.diskLast.index >= matchIndex, `node ${peer.id} told of entries it may lose`);
    }
  }

  #checkLeader(peer: RaftPeer): void {
    const { raft } = peer;
    if (raft.role.kind !== 'leader') return;
    const known = this.#leaders.get(raft.term);
    assert(known === undefined || known === peer.id, `nodes ${known} and ${peer.id} lead term ${raft.term}`);
    if (known !== undefined) return;
    this.#leaders.set(raft.term, peer.id);
    for (const [index, entry] of this.#committed.entries()) {
      if (!entry || entry.term >= raft.term || index <= raft.log.base.index) continue;
      assert(raft.log.termAt(index) === entry.term, `the leader of term ${raft.term} misses entry ${index}`);
    }
  }

  #checkCommitted(peer: RaftPeer): void {
    const { raft } = peer;
    const checked = this.#checkedCommit.get(peer.id);
    const from = checked?.raft === raft ? checked.index : raft.log.base.index;
    const { commitIndex } = raft.log;
    if (from === commitIndex) return;
    for (let index = Math.max(from, raft.log.base.index) + 1; index <= commitIndex; index++) {
      const entry = raft.log.entryAt(index);
      assert(entry, 'what is committed is kept or compacted');
      const text = textOf(entry);
      const known = this.#committed[index];
      assert(!known || (known.term === entry.term && known.text === text), `entry ${index} is not what was committed`);
      this.#committed[index] = { term: entry.term, text };
    }
    this.#checkedCommit.set(peer.id, { raft, index: commitIndex });
  }

  #checkState(peer: RaftPeer): void {
    const { commands } = peer.state;
    if (this.#checkedCommands.get(peer.id) === commands.length) return;
    this.#checkedCommands.set(peer.id, commands.length);
    const shared = Math.min(commands.length, this.#longestState.length);
    for (let i = Math.max(0, shared - 64); i < shared; i++) {
      assert(
        commands[i] === this.#longestState[i],
        `node ${peer.id} applied ${commands[i]}, not ${this.#longestState[i]}`,
      );
    }
    if (commands.length > this.#longestState.length) this.#longestState = commands;
  }
}

function checkLogsMatch(peers: readonly RaftPeer[]): void {
  for (const [i, a] of peers.entries()) {
    for (const b of peers.slice(i + 1)) checkLogsOfTwo(a, b);
  }
}

function checkLogsOfTwo(a: RaftPeer, b: RaftPeer): void {
  const first = Math.max(a.raft.log.firstIndex, b.raft.log.firstIndex);
  let agreed = false;
  for (let index = Math.min(a.raft.log.lastIndex, b.raft.log.lastIndex); index >= first; index--) {
    const ours = a.raft.log.entryAt(index);
    const theirs = b.raft.log.entryAt(index);
    assert(ours && theirs, 'both logs reach here');
    const same = ours.term === theirs.term;
    assert(same || !agreed, `the logs of ${a.id} and ${b.id} agree after ${index} but not there`);
    if (same) assert(textOf(ours) === textOf(theirs), `one position, two entries (${index}/${ours.term})`);
    agreed = agreed || same;
  }
}

function textOf(entry: Entry): string {
  return `${entry.kind} ${entry.payload.toString('latin1')}`;
}
