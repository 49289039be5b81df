// The encoding of membership entries. It is stored on disk and sent between nodes, so a new layout needs a new version.
//
//   u8   version: 1; 2 if a step has kind 4 or 5; 3 if a step or the change has kind 6
//   u8   kind: 1 initial, 2 simple, 3 joint with auto-leave, 4 joint with explicit leave, 5 leave, 6 forced
//   u16  number of steps
//   per step:
//   u8   1 add voter, 2 add learner, 3 remove, 4 retire, 5 address, 6 incarnation
//        (an initial change has only steps 1 and 6; a forced change has one step 1, the sole remaining voter)
//   u64  node id
//   steps 5 and 6 only: u32 length, then the address or incarnation in UTF-8
//
// Example, bootstrapping a cluster with only node 1: 01 01 0001 01 0000000000000001

import { assert } from '@robustmq/stdx/assert';
import { ByteReader, UnexpectedEnd } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import type { MemberIncarnation, MembershipChange, MembershipStep, NodeId } from './types.js';

const KINDS = ['initial', 'simple', 'joint-auto', 'joint-explicit', 'leave', 'forced'] as const;
const CHANGES = ['add-voter', 'add-learner', 'remove', 'retire', 'address', 'incarnation'] as const;
/**
 * For each version, starting at 1: how many entries of the lists above it supports. A new step or kind needs a new
 * version.
 */
const VERSIONS = [
  { changes: 3, kinds: 5 },
  { changes: 5, kinds: 5 },
  { changes: 6, kinds: 6 },
] as const;

export function encodeMembershipChange(change: MembershipChange): Buffer {
  const kind = change.kind === 'joint' ? (`joint-${change.leave}` as const) : change.kind;
  const steps = stepsOf(change);
  const writer = new ByteWriter(4 + steps.length * 9);
  const changes = Math.max(0, ...steps.map((step) => CHANGES.indexOf(step.change) + 1));
  const kinds = KINDS.indexOf(kind) + 1;
  const version = VERSIONS.findIndex((known) => changes <= known.changes && kinds <= known.kinds) + 1;
  assert(version > 0, 'some version supports the change');
  writer.u8(version).u8(kinds).u16(steps.length);
  for (const step of steps) {
    writer.u8(CHANGES.indexOf(step.change) + 1).u64(step.node);
    if (step.change === 'address') writer.string(step.address);
    if (step.change === 'incarnation') writer.string(step.incarnation);
  }
  return writer.finish();
}

/** Returns undefined if this version cannot decode the payload. Every node then treats the entry as a no-op. */
export function decodeMembershipChange(payload: Buffer): MembershipChange | undefined {
  try {
    return decode(new ByteReader(payload));
  } catch (error) {
    if (error instanceof UnexpectedEnd || error instanceof RangeError) return undefined;
    throw error;
  }
}

function decode(reader: ByteReader): MembershipChange | undefined {
  const known = VERSIONS[reader.u8() - 1];
  if (known === undefined) return undefined;
  const kindCode = reader.u8();
  if (kindCode > known.kinds) return undefined;
  const kind = KINDS[kindCode - 1];
  const steps: MembershipStep[] = [];
  for (let left = reader.u16(); left > 0; left--) {
    const step = decodeStep(reader, known.changes);
    if (!step) return undefined;
    steps.push(step);
  }
  if (reader.left > 0) return undefined;
  switch (kind) {
    case 'initial':
      return decodeInitial(steps);
    case 'forced':
      return steps.length === 1 && steps[0]?.change === 'add-voter' ? { kind, voter: steps[0].node } : undefined;
    case 'simple':
      return { kind, steps };
    case 'joint-auto':
      return { kind: 'joint', steps, leave: 'auto' };
    case 'joint-explicit':
      return { kind: 'joint', steps, leave: 'explicit' };
    case 'leave':
      return steps.length > 0 ? undefined : { kind };
    default:
      return undefined;
  }
}

function decodeStep(reader: ByteReader, changesKnown: number): MembershipStep | undefined {
  const code = reader.u8();
  const change = CHANGES[code - 1];
  const node = reader.u64();
  if (change === undefined || node < 1 || code > changesKnown) return undefined;
  if (change === 'address') return { change, node, address: reader.string() };
  if (change === 'incarnation') return { change, node, incarnation: reader.string() };
  return { change, node };
}

function decodeInitial(steps: readonly MembershipStep[]): MembershipChange | undefined {
  const voters: NodeId[] = [];
  const incarnations: MemberIncarnation[] = [];
  for (const step of steps) {
    if (step.change === 'add-voter') voters.push(step.node);
    else if (step.change === 'incarnation') incarnations.push({ node: step.node, incarnation: step.incarnation });
    else return undefined;
  }
  return incarnations.length > 0 ? { kind: 'initial', voters, incarnations } : { kind: 'initial', voters };
}

function stepsOf(change: MembershipChange): readonly MembershipStep[] {
  if (change.kind === 'leave') return [];
  if (change.kind === 'forced') return [{ change: 'add-voter', node: change.voter }];
  if (change.kind !== 'initial') return change.steps;
  const { voters, incarnations = [] } = change;
  return [
    ...voters.map((node) => ({ change: 'add-voter' as const, node })),
    ...incarnations.map(({ node, incarnation }) => ({ change: 'incarnation' as const, node, incarnation })),
  ];
}
