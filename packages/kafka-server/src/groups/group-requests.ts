// The requests that a coordinator handles, and their results. They are forwarded between nodes as JSON, so a field may
// be added, but never changes its meaning.

import type { ErrorCode } from '@robustmq/kafka-wire';
import type { Commit, TopicOffsets } from './committed-offsets.js';
import type { Generation, GroupState, JoiningMember, MemberInGeneration, MemberName } from './membership.js';

export type ErrorName = keyof typeof ErrorCode;

export interface TopicCommits {
  readonly name: string;
  readonly commits: readonly (Commit & { readonly partition: number })[];
}

interface Inputs {
  readonly join: { readonly member: JoiningMember; readonly isIdRequired: boolean };
  readonly sync: {
    readonly member: MemberInGeneration;
    readonly assignments: readonly (readonly [memberId: string, assignment: string])[];
  };
  readonly heartbeat: { readonly member: MemberInGeneration };
  readonly leave: { readonly members: readonly MemberName[] };
  /** A negative offset clears the commit: KafkaJS sends −2 after OFFSET_OUT_OF_RANGE, and expects that. */
  readonly commit: { readonly member: MemberInGeneration; readonly topics: readonly TopicCommits[] };
  /** Commits for an administrator. The group must have no members. */
  readonly reset: { readonly topics: readonly TopicCommits[] };
  readonly offsets: object;
  readonly describe: object;
  readonly delete: object;
}

interface Outputs {
  readonly join: { readonly memberId: string; readonly joined: Generation };
  readonly sync: { readonly assignment: string };
  readonly heartbeat: object;
  /** One result for each member or commit of the request. */
  readonly leave: { readonly errors: readonly ErrorName[] };
  readonly commit: { readonly errors: readonly ErrorName[] };
  readonly reset: object;
  readonly offsets: {
    readonly topics: readonly { readonly name: string; readonly commits: TopicOffsets['commits'] }[];
    /** The streams whose offsets the client may not see. */
    readonly denied: readonly string[];
  };
  readonly describe: {
    readonly state: GroupState;
    readonly current: Generation;
    readonly offsets: readonly TopicOffsets[];
  };
  readonly delete: object;
}

export type RequestKind = keyof Inputs;

export type GroupCall<Kind extends RequestKind = RequestKind> = { [K in Kind]: { readonly kind: K } & Inputs[K] }[Kind];

export interface GroupRequest<Kind extends RequestKind = RequestKind> {
  readonly group: string;
  /**
   * The streams that the client may read as this group. The node that authenticated the client decides this, because
   * tokens, certificates and plug-ins can grant permissions that only its connection knows.
   */
  readonly allowed: readonly string[];
  readonly call: GroupCall<Kind>;
}

export type GroupResult<Kind extends RequestKind = RequestKind> = { readonly error?: ErrorName } & Partial<
  Outputs[Kind]
>;
