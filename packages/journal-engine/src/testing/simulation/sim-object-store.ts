// The simulated object store, with latency, outages and lost responses. A request arrives even if its sender has
// crashed, and may be duplicated or corrupted in transit. Stored objects may suffer bit rot.

import type { SimHost, SimWorld } from '@robustmq/meta-raft/testing';
import type { Prng } from '@robustmq/stdx/prng';
import type { ObjectStore } from '../../segment/object-store.js';
import { MemoryObjectStore } from '../memory-object-store.js';

/** The store's fault rates for one run. */
interface StoreWeather {
  readonly lostPercent: number;
  readonly repeat: number;
  readonly damage: number;
}

const CALM: StoreWeather = { lostPercent: 0, repeat: 0, damage: 0 };
/** The maximum delay of a duplicated request. */
const REPEATED_WITHIN_MS = 3_000;

export class SimObjectStore {
  /** The host whose clock sets the objects' modification times. */
  readonly host: SimHost = { id: 0, rate: 1, wallOffsetMs: 0, life: 0, pausedUntilMs: 0 };
  readonly memory: MemoryObjectStore;
  readonly #world: SimWorld;
  readonly #prng: Prng;
  #weather: StoreWeather;
  #slowness = 1;
  /** The original content of the corrupted objects. */
  readonly #sound = new Map<string, Buffer>();

  constructor(world: SimWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    this.memory = new MemoryObjectStore(prng.fork('answers'));
    this.#weather = {
      lostPercent: prng.pick([0, 0, 5, 20]),
      repeat: prng.pick([0, 0.1]),
      damage: prng.pick([0, 0, 0.02, 0.1]),
    };
    this.memory.lostPercent = this.#weather.lostPercent;
  }

  /** Returns a client for the node's current instance. */
  connect(host: SimHost): ObjectStore {
    const store = this.memory.connect(this.#world.clock(this.host));
    const { life } = host;
    const ask = <T>(act: () => Promise<T>): Promise<T> =>
      new Promise((resolve, reject) => {
        const answer = (fire: () => void) => {
          if (host.life === life) this.#world.schedule(this.#hopMs(), { host, source: 'wire', fire });
        };
        const fire = () => {
          act().then(
            (value) => answer(() => resolve(value)),
            (error: unknown) => answer(() => reject(error)),
          );
        };
        this.#world.schedule(this.#hopMs(), { source: 'wire', fire });
      });
    return {
      put: (key, bytes) => {
        const sent = Buffer.from(bytes);
        if (this.#prng.chance(this.#weather.damage)) flipBit(sent, this.#prng);
        if (this.#prng.chance(this.#weather.repeat)) this.#repeat(() => store.put(key, bytes));
        return ask(() => store.put(key, sent));
      },
      read: (key, range) => ask(() => store.read(key, range)),
      list: (prefix, page) => ask(() => store.list(prefix, page)),
      delete: (keys) => ask(() => store.delete(keys)),
    };
  }

  /** Returns the object as it was stored, ignoring bit rot. */
  stored(key: string): Buffer | undefined {
    const object = this.memory.objects.get(key);
    return object && (this.#sound.get(key) ?? object.bytes);
  }

  away(forMs: number): void {
    this.memory.state = 'away';
    this.#world.schedule(forMs, { source: 'script', fire: () => this.#answers() });
  }

  slow(forMs: number): void {
    this.#slowness = 200;
    this.#world.schedule(forMs, {
      source: 'script',
      fire: () => {
        this.#slowness = 1;
      },
    });
  }

  /** Flips one bit of one object until heal(). */
  rot(): void {
    const { objects, keys } = this.memory;
    const key = keys.length > 0 ? this.#prng.pick(keys) : '';
    const object = objects.get(key);
    if (!object || this.#sound.has(key)) return;
    this.#sound.set(key, Buffer.from(object.bytes));
    flipBit(object.bytes, this.#prng);
  }

  /** Stops all faults and restores the corrupted objects. */
  heal(): void {
    this.#answers();
    this.#slowness = 1;
    this.#weather = CALM;
    this.memory.lostPercent = 0;
    for (const [key, bytes] of this.#sound) bytes.copy(this.memory.objects.get(key)?.bytes ?? Buffer.alloc(0));
    this.#sound.clear();
  }

  #answers(): void {
    this.memory.state = 'answers';
  }

  #repeat(act: () => Promise<void>): void {
    const fire = () => void act().catch(() => {}); // a duplicate has no caller
    this.#world.schedule(this.#prng.next() * REPEATED_WITHIN_MS, { source: 'wire', fire });
  }

  #hopMs(): number {
    return (0.5 - Math.log(1 - this.#prng.next()) * 2) * this.#slowness;
  }
}

function flipBit(bytes: Buffer, prng: Prng): void {
  const at = prng.between(0, bytes.length - 1);
  bytes[at] = (bytes[at] ?? 0) ^ (1 << prng.between(0, 7));
}
