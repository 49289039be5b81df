// A simulated connection between two machines, or between a client and a machine. Both ends implement the broker's
// client transport, so any code that uses a real socket can use this one.
//
// Bytes stay in order. They wait during a partition, as with TCP retransmission, and arrive even if the sender is
// killed after writing them. A process exit closes its sockets, but the loss of a machine is silent.

import type { SimHost, SimWorld } from '@robustmq/meta-raft/testing';
import type { ClientTransport, PeerAddress, TransportReceiver } from '@robustmq/mqtt-broker';
import { at } from '@robustmq/stdx/at';
import { WrittenBytes } from '@robustmq/stdx/internal/payloads';
import { type SimLink, TURN_BYTES } from './sim-link.js';

/** The size of the kernel send buffer. Beyond it, the application sees backpressure. */
const KERNEL_BYTES = 65_536;
/** The retransmission delay. */
const REPEAT_MS = 200;
/** Keeps two arrivals in order despite rounding. */
const ORDER_MS = 0.001;

export interface Path {
  /** The delay of one packet. */
  delayMs(): number;
  isCut(from: number, to: number): boolean;
  /** Undefined for a link of unlimited rate. */
  linkOf?(from: number, to: number): SimLink | undefined;
}

/** The process that owns an end. Undefined for clients, which are never killed or paused. */
interface Owner {
  readonly host: SimHost;
  readonly life: number;
}

type Parcel = { readonly kind: 'bytes'; readonly bytes: Buffer } | { readonly kind: 'end' | 'close' };

/** The machine on which clients run. */
export const CLIENTS = 0;

export class SimSocket implements ClientTransport {
  readonly kind = 'memory';
  readonly peer: PeerAddress;
  readonly #world: SimWorld;
  readonly #path: Path;
  readonly #owner: Owner | undefined;
  #other!: SimSocket; // set by pair() before first use
  #receiver: TransportReceiver | undefined;
  /** Called when the other end writes, whether or not the bytes arrive. */
  onWritten: ((bytes: Buffer) => void) | undefined;
  /** In flight to the other end. */
  readonly #sent: Parcel[] = [];
  #sentBytes = 0;
  readonly #written = new WrittenBytes();
  #sending = false;
  /** When the last bytes that have left on a link with a delay arrive. */
  #lastArrivalMs = 0;
  /** Received but not yet read. */
  readonly #arrived: Parcel[] = [];
  #reading: 'flowing' | 'paused' = 'flowing';
  /** `ended`: this half is closed. `closed`: the whole connection is closed. */
  #state: 'open' | 'ended' | 'closed' = 'open';

  private constructor(world: SimWorld, path: Path, { owner, peer }: { owner: Owner | undefined; peer: number }) {
    this.#world = world;
    this.#path = path;
    this.#owner = owner;
    this.peer = { address: `10.0.0.${peer}`, port: 0, scope: 'loopback' };
  }

  /** Binds the sockets to the current instances of `from` and `to`, so that later instances do not affect them. */
  static pair(world: SimWorld, path: Path, { from, to }: { from: SimHost | undefined; to: SimHost }) {
    const ownerOf = (host: SimHost | undefined) => host && { host, life: host.life };
    const near = new SimSocket(world, path, { owner: ownerOf(from), peer: to.id });
    const far = new SimSocket(world, path, { owner: ownerOf(to), peer: from?.id ?? CLIENTS });
    near.#other = far;
    far.#other = near;
    return { near, far };
  }

  get pendingBytes(): number {
    return Math.max(0, this.#sentBytes - KERNEL_BYTES);
  }

  get unsentBytes(): number {
    return this.pendingBytes;
  }

  get isOpen(): boolean {
    return this.#state !== 'closed';
  }

  /** Whether both ends are open. An end is not notified when the other machine loses power. */
  get isWhole(): boolean {
    return this.isOpen && this.#other.isOpen;
  }

  /** Whether data is in flight to the other end. */
  get isSending(): boolean {
    return this.#sending;
  }

  open(receiver: TransportReceiver): void {
    this.#receiver = receiver;
    this.#read();
  }

  write(bytes: Buffer): void {
    this.writeAll([bytes]);
  }

  writeAll(chunks: readonly Buffer[]): void {
    if (this.#state !== 'open') return;
    for (const chunk of chunks) this.#written.add(chunk);
    const bytes = chunks.length === 1 ? at(chunks, 0) : Buffer.concat(chunks); // one write arrives in one piece
    this.#sentBytes += bytes.length;
    this.#other.onWritten?.(bytes);
    this.#send({ kind: 'bytes', bytes });
  }

  pause(): void {
    this.#reading = 'paused';
  }

  resume(): void {
    if (this.#reading === 'flowing') return;
    this.#reading = 'flowing';
    this.#later(() => this.#read());
  }

  end(): void {
    if (this.#state !== 'open') return;
    this.#state = 'ended';
    this.#send({ kind: 'end' });
  }

  destroy(): void {
    this.#close('destroyed');
  }

  /** Called when the owning process exits, so that the operating system closes the socket. */
  abandon(): void {
    if (this.#state === 'closed') return;
    this.#state = 'closed';
    this.#receiver = undefined;
    this.#send({ kind: 'close' });
  }

  /** Called when the machine is lost. Unsent data is discarded. */
  vanish(): void {
    this.#state = 'closed';
    this.#receiver = undefined;
    this.#sent.length = 0;
  }

  #close(cause: string): void {
    if (this.#state === 'closed') return;
    this.#state = 'closed';
    this.#arrived.length = 0;
    this.#send({ kind: 'close' });
    this.#gone(cause);
  }

  #gone(cause: string): void {
    this.#written.close();
    const receiver = this.#receiver;
    this.#receiver = undefined;
    if (receiver) this.#later(() => receiver.onClose(cause));
  }

  #send(parcel: Parcel): void {
    this.#sent.push(parcel);
    if (!this.#sending) this.#carry(this.#path.delayMs());
  }

  /** Delivers all pending data together, so that writes of one tick arrive in one tick. */
  #carry(delayMs: number): void {
    this.#sending = true;
    const fire = () => {
      const from = this.#owner?.host.id ?? CLIENTS;
      const to = this.#other.#owner?.host.id ?? CLIENTS;
      if (this.#path.isCut(from, to)) {
        this.#carry(REPEAT_MS);
        return;
      }
      const link = this.#path.linkOf?.(from, to);
      if (link) return this.#transmit(link);
      if (this.#lastArrivalMs > this.#world.nowMs) return this.#carry(this.#lastArrivalMs - this.#world.nowMs);
      this.#sending = false;
      const parcels = this.#sent.splice(0);
      const waited = this.pendingBytes > 0;
      this.#sentBytes = 0;
      this.#other.#arrive(parcels);
      if (waited) this.#later(() => this.#receiver?.onDrain());
    };
    this.#world.schedule(delayMs, { source: 'wire', fire });
  }

  /** Sends the bytes of one turn, and asks for the next turn when they have left. */
  #transmit(link: SimLink): void {
    const parcels: Parcel[] = [];
    let bytes = 0;
    for (let next = this.#sent[0]; next !== undefined && bytes < TURN_BYTES; next = this.#sent[0]) {
      const room = TURN_BYTES - bytes;
      if (next.kind === 'bytes' && next.bytes.length > room) {
        this.#sent[0] = { kind: 'bytes', bytes: next.bytes.subarray(room) };
        next = { kind: 'bytes', bytes: next.bytes.subarray(0, room) };
      } else this.#sent.shift();
      if (next.kind === 'bytes') bytes += next.bytes.length;
      parcels.push(next);
    }
    const { nowMs } = this.#world;
    const leftMs = link.transmit(bytes, nowMs);
    this.#lastArrivalMs = Math.max(this.#lastArrivalMs + ORDER_MS, leftMs + link.delayMs);
    this.#world.schedule(this.#lastArrivalMs - nowMs, { source: 'wire', fire: () => this.#other.#arrive(parcels) });
    const waited = this.pendingBytes > 0;
    this.#sentBytes -= bytes;
    if (waited && this.pendingBytes === 0) this.#later(() => this.#receiver?.onDrain());
    if (this.#sent.length > 0) this.#carry(leftMs - nowMs);
    else this.#sending = false;
  }

  #arrive(parcels: readonly Parcel[]): void {
    if (this.#state === 'closed') {
      // A close gets no response, or two dead ends would exchange closes forever.
      const isAsking = parcels.some(({ kind }) => kind !== 'close');
      // The connection is unknown at this end.
      if (isAsking && this.#owner && this.#owner.life !== this.#owner.host.life) this.#send({ kind: 'close' });
      return;
    }
    this.#arrived.push(...parcels);
    if (this.#standsStill) this.#later(() => this.#read());
    else this.#read();
  }

  get #standsStill(): boolean {
    return this.#owner !== undefined && this.#owner.host.pausedUntilMs > this.#world.nowMs;
  }

  #read(): void {
    while (this.#receiver && (this.#reading === 'flowing' || this.#arrived[0]?.kind === 'close')) {
      const parcel = this.#arrived.shift();
      if (!parcel) return;
      if (parcel.kind === 'bytes') this.#receiver.onBytes(parcel.bytes);
      else if (parcel.kind === 'end') {
        this.#receiver.onEnd();
        if (this.#state === 'ended') this.#close('ended by both');
      } else {
        this.#state = 'closed';
        this.#gone('closed by the other end');
      }
    }
  }

  /** Runs the callback in the owning process, if it is still alive. */
  #later(fire: () => void): void {
    this.#world.schedule(0, { ...this.#owner, source: 'wire', fire });
  }
}
