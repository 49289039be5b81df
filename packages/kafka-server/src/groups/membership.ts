// The members of one consumer group, and Kafka's classic rebalance protocol. It has no clock and performs no I/O.
//
//   Empty ──join──▶ PreparingRebalance ──all have joined──▶ CompletingRebalance ──the leader assigns──▶ Stable
//
// A member that joins, leaves or times out starts the next rebalance. Subscriptions and assignments are opaque, so
// eager and cooperative assignors need no distinction. Both are base64 text, because they are stored and forwarded.

import type { ErrorName } from '@robustmq/kafka-wire';
import { KiB } from '@robustmq/stdx/byte-size';

const MEMBERS_MAX = 100;
const STATE_BYTES_MAX = 256 * KiB;
/** Kafka's defaults for group.min.session.timeout.ms and group.max.session.timeout.ms. */
const SESSION_TIMEOUT_MS = { min: 6_000, max: 1_800_000 } as const;
const REBALANCE_TIMEOUT_MS_MAX = 3_600_000;
/** Members that start together join the same first generation. */
const INITIAL_DELAY_MS = 500;

export type GroupState = 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Stable';

export interface MemberName {
  readonly memberId: string;
  /** Set for a static member (group.instance.id). */
  readonly instanceId: string | null;
}

export interface MemberInGeneration extends MemberName {
  readonly generation: number;
}

export interface JoiningMember extends MemberName {
  readonly clientId: string;
  readonly host: string;
  readonly sessionTimeoutMs: number;
  readonly rebalanceTimeoutMs: number;
  /** The assignors that the member supports, in order of preference. */
  readonly protocols: readonly { readonly name: string; readonly metadata: string }[];
  /** The topics of its subscription. */
  readonly topics: readonly string[];
}

export interface Member extends JoiningMember {
  readonly assignment: string;
}

/** The result of a completed rebalance. */
export interface Generation {
  readonly generation: number;
  readonly protocol: string;
  readonly leader: string;
  readonly members: readonly Member[];
}

export const NO_GENERATION: Generation = { generation: 0, protocol: '', leader: '', members: [] };

export interface JoinResult {
  readonly error?: ErrorName;
  readonly memberId?: string;
  /** Only the leader receives the members. */
  readonly joined?: Generation;
}

export interface SyncResult {
  readonly error?: ErrorName;
  readonly assignment?: string;
}

interface JoinOptions {
  /** The id for a member that has none. */
  readonly newMemberId: string;
  /** From JoinGroup 4, a new member first fetches its id, so that a lost response leaves no member behind. */
  readonly isIdRequired: boolean;
}

interface Session {
  member: Member;
  /** The session does not expire while a request is waiting. */
  expiresMs: number;
  onJoined?: ((result: JoinResult) => void) | undefined;
  onAssigned?: ((result: SyncResult) => void) | undefined;
}

export class Membership {
  #state: GroupState;
  #generation: number;
  #protocol: string;
  #leader: string;
  #completed: Generation;
  readonly #sessions = new Map<string, Session>();
  /** Ids that were issued but have not joined yet, oldest first. */
  readonly #issuedIds = new Set<string>();
  /** When the current phase of a rebalance ends, even if members are missing. */
  #phaseEndMs = Number.POSITIVE_INFINITY;
  #isInitialDelay = false;

  /** Resumes a stored generation. Every member gets a full session timeout to find this coordinator. */
  constructor(stored: Generation, nowMs: number) {
    this.#completed = stored;
    this.#state = stored.members.length === 0 ? 'Empty' : 'Stable';
    this.#generation = stored.generation;
    this.#protocol = stored.protocol;
    this.#leader = stored.leader;
    for (const member of stored.members)
      this.#sessions.set(member.memberId, { member, expiresMs: nowMs + member.sessionTimeoutMs });
  }

  get state(): GroupState {
    return this.#state;
  }

  get current(): Generation {
    return { generation: this.#generation, protocol: this.#protocol, leader: this.#leader, members: this.#members };
  }

  /** The generation that must be stored before any result is sent. It is the same object until it changes. */
  get completed(): Generation {
    return this.#completed;
  }

  /** When tick() is due. */
  get nextDeadlineMs(): number {
    const idle = [...this.#sessions.values()].filter((session) => !isWaiting(session));
    return Math.min(this.#phaseEndMs, ...idle.map(({ expiresMs }) => expiresMs));
  }

  get #members(): Member[] {
    return Array.from(this.#sessions.values(), ({ member }) => member);
  }

  join(request: JoiningMember, options: JoinOptions, nowMs: number): Promise<JoinResult> {
    const { instanceId, sessionTimeoutMs } = request;
    const isNew = request.memberId === '';
    const memberId = isNew ? options.newMemberId : request.memberId;
    const previous = instanceId === null ? this.#sessions.get(memberId) : this.#staticSession(instanceId);
    const timeoutMs = request.rebalanceTimeoutMs > 0 ? request.rebalanceTimeoutMs : sessionTimeoutMs;
    const rebalanceTimeoutMs = Math.min(timeoutMs, REBALANCE_TIMEOUT_MS_MAX);
    const member = { ...request, memberId, rebalanceTimeoutMs, assignment: previous?.member.assignment ?? '' };
    const isIssued = instanceId === null && this.#issuedIds.has(memberId);
    const error = (isNew || isIssued ? undefined : this.#identify(request)) ?? this.#admit(member, previous);
    if (error) return Promise.resolve({ error });
    if (isNew && instanceId === null && options.isIdRequired) {
      this.#issuedIds.add(memberId);
      for (const id of this.#issuedIds) if (this.#issuedIds.size > MEMBERS_MAX) this.#issuedIds.delete(id);
      return Promise.resolve({ error: 'MEMBER_ID_REQUIRED', memberId });
    }
    this.#issuedIds.delete(memberId);
    const keepsGeneration = previous !== undefined && this.#keepsGeneration(previous.member, member);
    if (previous) this.#remove(previous, isNew ? 'FENCED_INSTANCE_ID' : 'REBALANCE_IN_PROGRESS');
    const session: Session = { member, expiresMs: nowMs + sessionTimeoutMs };
    this.#sessions.set(memberId, session);
    // A restarted static leader is told the old leader id, so that it does not assign again.
    const result = this.#joinResult(memberId);
    if (previous?.member.memberId === this.#leader) this.#leader = memberId;
    if (keepsGeneration) {
      if (isNew) this.#completed = this.current;
      return Promise.resolve(result);
    }
    return new Promise((resolve) => {
      session.onJoined = resolve;
      this.#rebalance(nowMs);
    });
  }

  /** Resolves with the member's assignment once the leader has sent all assignments. */
  sync(request: MemberInGeneration, assignments: ReadonlyMap<string, string>, nowMs: number): Promise<SyncResult> {
    const error = this.heartbeat(request, nowMs);
    const session = this.#sessions.get(request.memberId);
    if (error || !session) return Promise.resolve({ error: error ?? 'UNKNOWN_MEMBER_ID' });
    if (this.#state === 'Stable') return Promise.resolve({ assignment: session.member.assignment });
    return new Promise((resolve) => {
      session.onAssigned?.({ error: 'REBALANCE_IN_PROGRESS' });
      session.onAssigned = resolve;
      if (request.memberId === this.#leader) this.#assign(session, assignments, nowMs);
    });
  }

  heartbeat(request: MemberInGeneration, nowMs: number): ErrorName | undefined {
    return this.#renew(request, nowMs) ?? (this.#state === 'PreparingRebalance' ? 'REBALANCE_IN_PROGRESS' : undefined);
  }

  /** A member may commit until the next generation begins. A client that is no member may commit to an empty group. */
  checkCommit(request: MemberInGeneration, nowMs: number): ErrorName | undefined {
    if (request.generation < 0 && this.#state === 'Empty') return undefined;
    return this.#renew(request, nowMs) ?? (this.#state === 'CompletingRebalance' ? 'REBALANCE_IN_PROGRESS' : undefined);
  }

  /** An administrator may remove a static member by its instance id alone. */
  leave({ memberId, instanceId }: MemberName, nowMs: number): ErrorName | undefined {
    if (this.#issuedIds.delete(memberId)) return undefined;
    const session = memberId === '' ? this.#staticSession(instanceId) : this.#sessions.get(memberId);
    const error = this.#identify({ memberId: session?.member.memberId ?? memberId, instanceId });
    if (!error && session) this.#evict([session], nowMs);
    return error;
  }

  /** Removes all members, which then discard their positions and join again. */
  removeAll(error: ErrorName, nowMs: number): void {
    for (const session of this.#sessions.values()) this.#remove(session, error);
    this.#rebalance(nowMs);
  }

  /** Starts a rebalance if this generation is still stable. */
  reassign(generation: number, nowMs: number): void {
    if (this.#state === 'Stable' && this.#generation === generation) this.#rebalance(nowMs);
  }

  /** Applies the timeouts. */
  tick(nowMs: number): void {
    const idle = [...this.#sessions.values()].filter((session) => !isWaiting(session));
    const isLeaderLate = this.#state === 'CompletingRebalance' && nowMs >= this.#phaseEndMs;
    const expired = idle.filter(({ expiresMs }) => isLeaderLate || expiresMs <= nowMs);
    if (expired.length > 0) this.#evict(expired, nowMs);
    else if (this.#state === 'PreparingRebalance') this.#rebalance(nowMs);
  }

  #staticSession(instanceId: string | null): Session | undefined {
    if (instanceId === null) return undefined;
    return [...this.#sessions.values()].find(({ member }) => member.instanceId === instanceId);
  }

  #identify({ memberId, instanceId }: MemberName): ErrorName | undefined {
    const session = instanceId === null ? this.#sessions.get(memberId) : this.#staticSession(instanceId);
    if (session === undefined) return 'UNKNOWN_MEMBER_ID';
    return session.member.memberId === memberId ? undefined : 'FENCED_INSTANCE_ID';
  }

  #renew(request: MemberInGeneration, nowMs: number): ErrorName | undefined {
    const session = this.#sessions.get(request.memberId);
    const error = this.#identify(request);
    if (error || !session) return error;
    if (request.generation !== this.#generation) return 'ILLEGAL_GENERATION';
    session.expiresMs = nowMs + session.member.sessionTimeoutMs;
    return undefined;
  }

  #admit(member: Member, previous: Session | undefined): ErrorName | undefined {
    const { sessionTimeoutMs } = member;
    if (sessionTimeoutMs < SESSION_TIMEOUT_MS.min || sessionTimeoutMs > SESSION_TIMEOUT_MS.max)
      return 'INVALID_SESSION_TIMEOUT';
    const members = [...this.#members.filter((other) => other !== previous?.member), member];
    if (members.length > MEMBERS_MAX || isTooLarge(members)) return 'GROUP_MAX_SIZE_REACHED';
    return electProtocol(members) === undefined ? 'INCONSISTENT_GROUP_PROTOCOL' : undefined;
  }

  /** Whether a member that joins again can be answered without a rebalance. */
  #keepsGeneration(before: Member, after: Member): boolean {
    if (this.#state === 'PreparingRebalance') return false;
    if (before.memberId !== after.memberId) {
      const members = this.#members.map((member) => (member === before ? after : member));
      const isSameSubscription = String(before.topics.toSorted()) === String(after.topics.toSorted());
      return this.#state === 'Stable' && isSameSubscription && electProtocol(members) === this.#protocol;
    }
    // The leader joins again when it sees a change of the partitions.
    if (this.#state === 'Stable' && after.memberId === this.#leader) return false;
    return JSON.stringify(before.protocols) === JSON.stringify(after.protocols);
  }

  #joinResult(memberId: string): JoinResult {
    const joined = this.current;
    return { memberId, joined: memberId === this.#leader ? joined : { ...joined, members: [] } };
  }

  #remove({ member: { memberId }, onJoined, onAssigned }: Session, error: ErrorName): void {
    this.#sessions.delete(memberId);
    onJoined?.({ error, memberId });
    onAssigned?.({ error });
  }

  #evict(sessions: readonly Session[], nowMs: number): void {
    for (const session of sessions) this.#remove(session, 'UNKNOWN_MEMBER_ID');
    this.#rebalance(nowMs);
  }

  /** Starts a rebalance unless one is being prepared, and begins the next generation if it is due. */
  #rebalance(nowMs: number): void {
    if (this.#state !== 'PreparingRebalance') {
      this.#isInitialDelay = this.#state === 'Empty';
      this.#state = 'PreparingRebalance';
      this.#phaseEndMs = nowMs + (this.#isInitialDelay ? INITIAL_DELAY_MS : this.#rebalanceTimeoutMs);
      for (const session of this.#sessions.values()) release(session, { error: 'REBALANCE_IN_PROGRESS' }, nowMs);
    }
    const missing = [...this.#sessions.values()].filter((session) => !isWaiting(session));
    const isComplete = missing.length === 0 && (!this.#isInitialDelay || this.#sessions.size === 0);
    if (!isComplete && nowMs < this.#phaseEndMs) return;
    // A static member keeps its partitions until its session expires.
    for (const { member } of missing) if (member.instanceId === null) this.#sessions.delete(member.memberId);
    this.#beginGeneration(nowMs);
  }

  #beginGeneration(nowMs: number): void {
    const joined = [...this.#sessions.values()].filter(isWaiting);
    this.#phaseEndMs = nowMs + this.#rebalanceTimeoutMs;
    if (joined.length === 0 && this.#sessions.size > 0) return;
    const leader = joined.find(({ member }) => member.memberId === this.#leader) ?? joined[0];
    this.#generation++;
    this.#leader = leader?.member.memberId ?? '';
    this.#protocol = electProtocol(this.#members) ?? '';
    this.#state = 'CompletingRebalance';
    if (leader === undefined) this.#complete('Empty');
    for (const session of joined) {
      session.onJoined?.(this.#joinResult(session.member.memberId));
      session.onJoined = undefined;
      session.expiresMs = nowMs + session.member.sessionTimeoutMs;
    }
  }

  #assign(leader: Session, assignments: ReadonlyMap<string, string>, nowMs: number): void {
    const assigned = (member: Member): Member => ({ ...member, assignment: assignments.get(member.memberId) ?? '' });
    if (isTooLarge(this.#members.map(assigned))) {
      release(leader, { error: 'GROUP_MAX_SIZE_REACHED' }, nowMs);
      this.#rebalance(nowMs);
      return;
    }
    for (const session of this.#sessions.values()) {
      session.member = assigned(session.member);
      release(session, { assignment: session.member.assignment }, nowMs);
    }
    this.#complete('Stable');
  }

  #complete(state: 'Empty' | 'Stable'): void {
    this.#state = state;
    this.#phaseEndMs = Number.POSITIVE_INFINITY;
    this.#completed = this.current;
  }

  get #rebalanceTimeoutMs(): number {
    return Math.max(0, ...this.#members.map(({ rebalanceTimeoutMs }) => rebalanceTimeoutMs));
  }
}

export const topicsOf = (members: readonly Member[]): string[] => [...new Set(members.flatMap(({ topics }) => topics))];

const isWaiting = ({ onJoined, onAssigned }: Session): boolean => onJoined !== undefined || onAssigned !== undefined;

const isTooLarge = (members: readonly Member[]): boolean =>
  Buffer.byteLength(JSON.stringify(members)) > STATE_BYTES_MAX;

/** Answers the member's SyncGroup request, if one is waiting. */
function release(session: Session, result: SyncResult, nowMs: number): void {
  if (session.onAssigned === undefined) return;
  session.onAssigned(result);
  session.onAssigned = undefined;
  session.expiresMs = nowMs + session.member.sessionTimeoutMs;
}

/** Each member votes for the first of its protocols that all members support. A tie goes to the first name. */
function electProtocol(members: readonly Member[]): string | undefined {
  const supported = members.map(({ protocols }) => new Set(protocols.map(({ name }) => name)));
  const votes = members.flatMap(
    ({ protocols }) => protocols.find(({ name }) => supported.every((names) => names.has(name)))?.name ?? [],
  );
  const count = (name: string) => votes.filter((vote) => vote === name).length;
  return [...new Set(votes)].sort().sort((one, other) => count(other) - count(one))[0];
}
