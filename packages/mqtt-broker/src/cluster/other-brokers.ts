// The other brokers of the cluster, as the engine of this one sees them: the filters that they want, their questions,
// and the brokers that have ended.

import type { Compare, MetaClient } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { isOver, later } from '@robustmq/stdx/moment';
import type { ShardStorage } from '@robustmq/storage-adapter';
import { isReading } from '../access/reserved-topics.js';
import { type BacklogKinds, backlogKinds, type HeldPublisher } from '../limits/backlog.js';
import type { LimitReport } from '../limits/limit-report.js';
import { OwnershipCheck } from '../metadata/ownership-check.js';
import type { ClientTransport } from '../transport/transport.js';
import { type BrokerFrame, FrameType, isNumbered } from './broker-frames.js';
import { isThere } from './broker-greeting.js';
import type { BrokerLife, ListedBroker } from './broker-list.js';
import { BrokerMembership, LEASE_MS, SERVES_ON_MS } from './broker-membership.js';
import { decodeNews, ToldFilters } from './filter-announcer.js';
import { type BrokersWanting, type FilterKind, FilterTable } from './filter-table.js';
import { decodeMessageFrame, isMessageFrame, type SentElsewhere } from './message-frames.js';
import { type BrokerDialer, HEARD_MS, type PeerBroker } from './peer-broker.js';
import { PeerBrokers } from './peer-brokers.js';
import { RetainedQuestions } from './retained-questions.js';
import { type GiveSession, SessionQuestions, type SessionQuestionsDeps } from './session-questions.js';
import { ToldReadings } from './told-readings.js';

/** The place of this broker among the others. */
export interface ClusterPlace {
  /** Brokers of a cluster with another name are refused. */
  readonly clusterName: string;
  readonly node: number;
  /** The address at which the others reach this broker. */
  readonly address: string;
  /** Proves that a broker belongs to the cluster; empty: every broker that reaches the port does. */
  readonly secret: string;
  readonly network: BrokerNetwork;
  /** Bytes of messages that may wait for one other broker. */
  readonly unconfirmedBytesMax: number;
  /** Whether something is wrong with this node, so that others serve clients better; default: never. */
  readonly isImpaired?: () => boolean;
  /** Called when this broker is off the list: it serves no clients any more. */
  readonly onLost: (error: unknown) => void;
}

export interface BrokerNetwork extends BrokerDialer {
  /** Hands over the connections that others open to the address of this broker, from now on. */
  onTransport(accept: (transport: ClientTransport) => void): void;
}

export interface OtherBrokersDeps {
  readonly meta: MetaClient;
  readonly sessions: MetaClient;
  readonly storages: readonly ShardStorage[];
  readonly clock: Clock;
  readonly logger: Logger;
  readonly reached: LimitReport;
  /** Replaces the list in the metadata (cluster-of-one.ts). */
  readonly fixedList?: Membership;
}

/** The list of brokers, as one of its members sees it. */
export type Membership = Pick<BrokerMembership, keyof BrokerMembership>;

/** How a message came from another broker. */
export interface FromElsewhere extends SentElsewhere {
  readonly sender: PeerBroker;
  /** `late`: a session that came here meanwhile may have had it. */
  readonly came: 'in time' | 'late';
}

/** The work of the engine for other brokers. */
export interface EngineForOthers {
  /** A message of a client elsewhere; a view that is valid in this turn. */
  onMessage(message: Buffer, from: FromElsewhere): void;
  /** Subscribers elsewhere have come or gone: what was found for the topics of this filter holds no more. */
  onFilterChanged(filter: string): void;
  readonly give: GiveSession;
  readonly ticketOf: SessionQuestionsDeps['ticketOf'];
  readonly ends: SessionQuestionsDeps['ends'];
  /** How many sessions it has that outlive their connections. */
  sessions(): number;
  /** Resolves when the messages are kept that clients retain here now. Undefined when there are none. */
  retaining(): Promise<void> | undefined;
  /** The connection of a client. */
  publisher(clientId: string): HeldPublisher | undefined;
  /**
   * Called with frames of another broker about share groups. Errors: PROTOCOL_ERROR, TypeError, SyntaxError,
   * RangeError.
   */
  onGroupFrame(frame: BrokerFrame, from: PeerBroker): void;
  /** Brokers have come or gone. */
  onChange(): void;
  /** Called a few times a second: a broker that was silent may be heard again. */
  onLook(): void;
}

const NOBODY: readonly PeerBroker[] = [];

const GROUP_FRAMES: readonly number[] = [
  FrameType.member,
  FrameType.counted,
  FrameType.lent,
  FrameType.lentFleeting,
  FrameType.returned,
];

/**
 * A broker that is cut off gives up its place this long after the end of its lease: by then the others have taken it
 * off the list, if they could.
 */
const ALONE_MS = 5_000;
/**
 * The part of ALONE_MS in which this broker listens. After a standstill of the process all that it has heard is old,
 * and frames of others are yet to be read. Where all brokers stood still together, some go on a little later.
 */
const LISTENS_MS = 4_000;
assert(LEASE_MS + ALONE_MS <= SERVES_ON_MS, 'who is cut off has ended when others publish the wills of its clients');
assert(LISTENS_MS < ALONE_MS, 'who is cut off has listened for long enough when its time is over');

export class OtherBrokers {
  readonly #place: ClusterPlace;
  readonly #deps: OtherBrokersDeps;
  readonly #table = new FilterTable();
  /** Brokers that have told all filters that they had when the peer was made. */
  readonly #known = new Set<PeerBroker>();
  /** The lives of brokers whose filters are known here. */
  readonly #heardLives = new Set<number>();
  /** `some`: a broker runs, or has ended, of whose sessions this one has not heard. */
  #unheardFilters: 'none' | 'some' = 'some';
  /**
   * Brokers that are off the list. Their filters for persistent sessions count until other brokers have these
   * sessions, and this one has heard so. The value is the time from which on they had them.
   */
  readonly #past = new Map<PeerBroker, number | undefined>();
  /** The highest ticket and session epoch that is known in the cluster. */
  readonly tickets = { highest: 0 };
  readonly backlogs: BacklogKinds;
  readonly told = new ToldFilters(() => this.#peers?.values() ?? []);
  readonly readings: ToldReadings;
  readonly #retainedQuestions = new RetainedQuestions();
  /** Rejects when this broker is off the list. */
  readonly lost: Promise<never>;
  #lose: (error: unknown) => void = () => {};
  /** Messages from other brokers. */
  messagesReceived = 0;
  #membership: Membership | undefined;
  #peers: PeerBrokers | undefined;
  #questions: SessionQuestions | undefined;
  #engine: EngineForOthers | undefined;
  /** Since this time each look has found the lease over, and no other broker heard. */
  #aloneSinceMs = Number.POSITIVE_INFINITY;

  constructor(place: ClusterPlace, deps: OtherBrokersDeps) {
    this.#place = place;
    this.#deps = deps;
    this.backlogs = backlogKinds(deps.clock);
    this.readings = new ToldReadings(place.node, () => this.#peers?.values() ?? []);
    this.lost = new Promise((_, reject) => {
      this.#lose = reject;
    });
    this.lost.catch(() => {}); // most of the time nobody waits for it
    place.network.onTransport((transport) => this.#accept(transport));
  }

  /**
   * Resolves with the epoch of this broker when whatever ran on this node before is refused; with nothing where
   * `expected` does not hold any more. Errors: MetaError, StorageError.
   */
  async join(expected?: readonly Compare[]): Promise<number | undefined> {
    assert(this.#membership === undefined, 'a broker joins the others once');
    const onLost = (error: unknown) => {
      this.#lose(error);
      this.#place.onLost(error);
    };
    const deps = { ...this.#deps, onChange: () => this.#onChange(), onLost };
    const membership = deps.fixedList ?? (await BrokerMembership.join(this.#place, deps, expected));
    if (membership === undefined) return undefined;
    this.#membership = membership;
    return membership.epoch;
  }

  /**
   * Whether a certain life of another broker runs, as far as it can be reached. May be asked before this broker joins.
   */
  async answers(other: ListedBroker): Promise<boolean> {
    const { clusterName: cluster, node, secret, network } = this.#place;
    const transport = await network.dial(other.address).catch(() => 'refused' as const);
    if (transport === 'refused') return false;
    return await isThere(transport, other, { clock: this.#deps.clock, secret, self: { cluster, node, epoch: 0 } });
  }

  /** From now on this broker hears the others, and they hear it. */
  start(engine: EngineForOthers): void {
    assert(this.#peers === undefined, 'a broker begins to hear the others once');
    const { clock, logger, reached } = this.#deps;
    const { clusterName, node, secret, network, unconfirmedBytesMax, isImpaired = () => false } = this.#place;
    const { epoch } = this.#joined;
    const { tickets } = this;
    this.#engine = engine;
    this.#questions = new SessionQuestions({
      clock,
      epoch,
      tickets,
      peers: () => this.#peers?.values() ?? [],
      give: engine.give,
      ticketOf: engine.ticketOf,
      ends: engine.ends,
    });
    this.#peers = new PeerBrokers({
      clock,
      logger,
      network,
      secret,
      unconfirmedBytesMax,
      backlogs: this.backlogs,
      tickets,
      sessionsHere: () => engine.sessions(),
      isImpaired,
      self: { cluster: clusterName, node, epoch },
      onDropped: (to) => reached.reached('brokers', { node: to }),
      onFrame: (frame, from) => this.#onFrame(frame, from),
      onCome: (peer) => this.#onCome(peer),
      onGone: (peer) => this.#onGone(peer),
      onLook: (unheard) => {
        if (this.#isCutOff(clock.now())) this.#joined.giveUp();
        else this.#joined.report(unheard);
        if (unheard.size > 0) {
          this.#questions?.endWaits();
          this.#retainedQuestions.endWaits();
        }
        engine.onLook();
        this.#dismissPast();
        if (!this.isSettled) return; // a session may be nobody's yet
        for (const filter of this.told.releaseLeft(clock.now())) engine.onFilterChanged(filter);
      },
    });
    if (this.admitsPeers) this.#peers.monitor();
    this.#onChange();
  }

  /** Whether other brokers can join. Work that only they need, such as polling storage, is skipped otherwise. */
  get admitsPeers(): boolean {
    return this.#deps.fixedList === undefined;
  }

  /** The metadata in which the brokers agree on log floors, exclusive filters and the shard layout. */
  get meta(): MetaClient {
    return this.#deps.meta;
  }

  get epoch(): number {
    return this.#joined.epoch;
  }

  /** The node of this broker. */
  get node(): number {
    return this.#place.node;
  }

  get questions(): SessionQuestions {
    assert(this.#questions !== undefined, 'start() comes first');
    return this.#questions;
  }

  /** Whether what this life of a broker left may still be needed, or it runs. */
  isRemembered(epoch: number): boolean {
    return this.#joined.lives.includes(epoch);
  }

  /** Whether this life of a broker runs, or may still change something. */
  mayAct(epoch: number): boolean {
    return this.isListed(epoch) || (this.isRemembered(epoch) && !this.ended.some((life) => life.epoch === epoch));
  }

  /** Whether no broker has ended whose sessions are still to be found. */
  get isSettled(): boolean {
    return !this.#joined.isSettling && this.ended.length === 0;
  }

  /** Lives of brokers that are over, and that may have left sessions. */
  get ended(): readonly BrokerLife[] {
    return this.#joined.ended;
  }

  /** All brokers on the list, this one included. */
  get listed(): readonly ListedBroker[] {
    return this.#joined.all;
  }

  /** The broker that does work of which one is enough: among those that serve, the one that has been there longest. */
  get oldest(): number | undefined {
    const serving = this.listed.filter(({ state }) => state !== 'joining');
    return serving.length === 0 ? undefined : Math.min(...serving.map(({ epoch }) => epoch));
  }

  isListed(epoch: number): boolean {
    return this.#joined.isListed(epoch);
  }

  /** The other brokers on the list. */
  get peers(): readonly Pick<PeerBroker, 'node' | 'isHeard' | 'isImpaired' | 'clockSkewMs' | 'unconfirmedBytes'>[] {
    return [...(this.#peers?.values() ?? [])];
  }

  /** The nodes of those that are not heard. */
  get silent(): readonly number[] {
    return [...(this.#peers?.values() ?? [])].flatMap(({ isHeard, node }) => (isHeard ? [] : [node]));
  }

  /** Sessions of the others that outlive their connections, half a second ago. */
  get sessionsElsewhere(): number {
    return [...(this.#peers?.values() ?? [])].reduce((sum, { sessions }) => sum + sessions, 0);
  }

  /** Whether the filters of all others are known, and no broker has ended whose sessions are still to be found. */
  get isReady(): boolean {
    const peers = [...(this.#peers?.values() ?? [])];
    return this.isSettled && peers.every((peer) => this.#known.has(peer));
  }

  /**
   * A time of this process's clock. Until then no other broker has taken over anything of this one, and all that is
   * known of the others holds.
   */
  get certainUntilMs(): number {
    if (this.#membership === undefined || this.#peers === undefined || this.#unheardFilters === 'some') return 0;
    return Math.min(this.#membership.heldUntil.nowMs, this.#peers.certainUntil('nowMs'));
  }

  /** Like `certainUntilMs`, by the wall clock, which goes on while the machine is suspended. */
  get certainUntilWallMs(): number {
    if (this.#membership === undefined || this.#peers === undefined) return 0;
    return Math.min(this.#membership.heldUntil.wallMs, this.#peers.certainUntil('wallMs'));
  }

  ownershipCheck(): OwnershipCheck {
    return new OwnershipCheck(
      this.#deps.clock,
      () => this.certainUntilMs,
      () => this.certainUntilWallMs,
    );
  }

  /**
   * Whether this broker may be off the list without knowing it. While the metadata is away for all, no broker is taken
   * off, and all hear each other.
   */
  get mayBeOffTheList(): boolean {
    const { clock } = this.#deps;
    if (!isOver(this.#joined.heldUntil, clock)) return false;
    const peers = [...(this.#peers?.values() ?? [])];
    return peers.length === 0 || peers.some(({ lastHeard }) => isOver(later(lastHeard, HEARD_MS), clock));
  }

  /** Whether the metadata has not answered this broker for seconds. */
  get isMetaSilent(): boolean {
    return this.#joined.isMetaSilent;
  }

  /** Asks the metadata for a sign of life, so that `isMetaSilent` tells sooner whether it is there. */
  askMeta(): void {
    this.#joined.askMeta();
  }

  behindFence(meta: MetaClient): MetaClient {
    return this.#joined.behindFence(meta);
  }

  /**
   * The other brokers that want the topic; undefined when there are none. `isShared`: a share group with members here
   * wants it.
   */
  wanting(topicName: string, isShared: boolean): BrokersWanting | undefined {
    if (isReading(topicName)) return undefined;
    const found = this.#table.match(topicName);
    const handsOut = isShared || found?.isShared ? this.peerOf(this.firstListed) : undefined;
    const { live, any } = found ?? { live: NOBODY, any: NOBODY };
    if (handsOut !== undefined && !any.includes(handsOut))
      return { live, any: [...any, handsOut], isKept: true, isShared: true };
    if (found?.isKept || !this.told.isLeft(topicName)) return found;
    return { live, any, isKept: true, isShared: false };
  }

  /**
   * The epoch of the broker that came first, of all on the list: it hands out the messages of share groups, until it
   * ends.
   */
  get firstListed(): number {
    return Math.min(...this.listed.map(({ epoch }) => epoch));
  }

  /** The other broker with this epoch; undefined for this broker, and for one that is not on the list. */
  peerOf(epoch: number): PeerBroker | undefined {
    return this.#peers?.get(epoch);
  }

  /** Whether a broker has ended that may still write. */
  get isSettling(): boolean {
    return this.#joined.isSettling;
  }

  /** Tells the others that they may count on this broker. */
  async serve(): Promise<void> {
    await this.#joined.serve();
  }

  takeClients(answer: 'yes' | 'no'): void {
    this.#joined.takeClients(answer);
  }

  /**
   * Resolves when the other brokers have kept the messages that their clients retain now: subscribers may have got
   * these before this broker wanted them. Brokers that are not heard are not waited for.
   */
  async keepRetained(): Promise<void> {
    await this.#retainedQuestions.ask([...(this.#peers?.values() ?? [])].filter(({ isHeard }) => isHeard));
  }

  /** Removes the filters of an earlier start of a broker, once all its sessions were taken over. */
  async forget(epoch: number): Promise<void> {
    await this.#joined.forget(epoch);
    this.#dismissPast();
    this.#lookForUnheard();
  }

  async close(): Promise<void> {
    this.#questions?.close();
    this.#peers?.close();
    await this.#membership?.leave();
  }

  get #joined(): Membership {
    assert(this.#membership !== undefined, 'join() comes first');
    return this.#membership;
  }

  /** Whether this broker is cut off from all others. To be asked at every look. */
  #isCutOff(nowMs: number): boolean {
    const { nowMs: heldUntilMs } = this.#joined.heldUntil; // a clock that is set ahead ends no broker
    const isAlone = nowMs >= heldUntilMs && !this.peers.some(({ isHeard }) => isHeard);
    this.#aloneSinceMs = isAlone ? Math.min(this.#aloneSinceMs, nowMs) : Number.POSITIVE_INFINITY;
    if (nowMs <= heldUntilMs + ALONE_MS || nowMs - this.#aloneSinceMs < LISTENS_MS) return false;
    return this.#peers?.hearsNobody === true;
  }

  #accept(transport: ClientTransport): void {
    if (this.#peers !== undefined) {
      this.#peers.accept(transport);
      return;
    }
    transport.open({ onBytes: () => {}, onDrain: () => {}, onEnd: () => {}, onClose: () => {} });
    transport.destroy(); // it is tried again
  }

  #onChange(): void {
    if (this.#peers === undefined || this.#membership === undefined) return;
    this.#peers.follow(this.#membership.others);
    this.#dismissPast();
    this.#lookForUnheard();
    this.#engine?.onChange();
  }

  #lookForUnheard(): void {
    const { lives, epoch } = this.#joined;
    for (const life of this.#heardLives) if (!lives.includes(life)) this.#heardLives.delete(life);
    this.#unheardFilters = lives.every((life) => life === epoch || this.#heardLives.has(life)) ? 'none' : 'some';
  }

  #onCome(peer: PeerBroker): void {
    this.#table.admit(peer);
    this.told.tellAll(peer);
  }

  #onGone(peer: PeerBroker): void {
    assert(!this.#past.has(peer), 'a broker goes off the list once');
    this.#known.delete(peer);
    this.#retainedQuestions.onGone(peer);
    this.#past.set(peer, undefined);
    this.#table.endLive(peer);
    this.#engine?.onFilterChanged('#');
    this.#questions?.endWaits();
  }

  /**
   * Forgets ended brokers whose sessions others have. A session that such a broker gave away in its last moments may be
   * at a broker that was not heard since then.
   */
  #dismissPast(): void {
    const left = new Set(this.#joined.lives);
    const nowMs = this.#deps.clock.now();
    const allHeardMs = Math.min(...Array.from(this.#peers?.values() ?? [], ({ lastHeard }) => lastHeard.nowMs));
    for (const [peer, sinceMs = nowMs] of this.#past) {
      if (left.has(peer.epoch)) continue;
      this.#past.set(peer, sinceMs);
      if (!this.isSettled || allHeardMs <= sinceMs) continue;
      this.#past.delete(peer);
      void this.#table.dismiss(peer, this.#deps.clock).then(() => this.#engine?.onFilterChanged('#'));
    }
  }

  #onFrame(frame: BrokerFrame, from: PeerBroker): void {
    const { type, content } = frame;
    if (isMessageFrame(frame)) {
      this.messagesReceived++;
      const { stored, at, producerId } = decodeMessageFrame(frame);
      this.#engine?.onMessage(stored, { sender: from, at, producerId, came: from.isHeldUp() ? 'late' : 'in time' });
    } else if (type === FrameType.filter) this.#onFilter(content, from);
    else if (type === FrameType.isRetained) this.#retainedQuestions.answer(content, from, this.#engine?.retaining());
    else if (type === FrameType.areRetained) this.#retainedQuestions.onAnswer(content, from);
    else if (type === FrameType.readings) this.readings.onTold(content, from);
    else if (type === FrameType.removed) this.#joined.removed();
    else if (type === FrameType.wait || type === FrameType.goOn) this.#onFarQueue(frame, from);
    else if (GROUP_FRAMES.includes(type)) this.#engine?.onGroupFrame(frame, from);
    else if (isNumbered(type)) this.questions.onFrame(frame, from); // a later version may say more that is not
  }

  /** The queue of a subscriber there is nearly full, or not any more, and a client here has filled it. */
  #onFarQueue({ type, content }: BrokerFrame, from: PeerBroker): void {
    const publisher = this.#engine?.publisher(content.toString());
    if (publisher === undefined) return;
    if (type === FrameType.goOn) from.queues.release(publisher);
    else if (!publisher.owesAcks) from.queues.hold(publisher); // others may wait for acknowledgements that it owes
  }

  #onFilter(content: Buffer, from: PeerBroker): void {
    const news = decodeNews(content);
    if (news.change === 'known') {
      this.#known.add(from);
      this.#heardLives.add(from.epoch);
      this.#lookForUnheard();
      this.#engine?.onChange();
      return;
    }
    const change: { readonly filter: string; readonly kind: FilterKind } = news;
    if (news.change === 'add') this.#table.add(from, change.kind, change.filter);
    else this.#table.remove(from, change.kind, change.filter);
    this.#engine?.onFilterChanged(change.filter);
  }
}
