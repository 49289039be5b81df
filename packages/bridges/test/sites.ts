// Sites that forward `uns/#` to each other. Each has its own broker, clock and release, and its links can fail.

import { Duplex } from 'node:stream';
import { TestBroker } from '@robustmq/mqtt-broker/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import type { Prng } from '@robustmq/stdx/prng';
import { type Bridge, type BridgeSettings, type StartBridgesDeps, startBridges } from '../src/index.js';
import { MemoryRecords } from './two-brokers.js';

/** The code that a site runs. */
export interface Release {
  readonly TestBroker: typeof TestBroker;
  readonly ManualClock: typeof ManualClock;
  readonly startBridges: typeof startBridges;
}

export const THIS_RELEASE: Release = { TestBroker, ManualClock, startBridges };

const DEFAULTS = {
  out: ['uns/#'],
  in: [],
  path: true,
  published_at: false,
  preset: 'none',
  keep_alive_seconds: 60,
  notify: false,
} as const;

/** `deaf`: messages arrive, but nothing returns. `stalled`: bytes wait in both directions. */
type LinkState = 'up' | 'deaf' | 'stalled' | 'down';

export class Link {
  #state: LinkState = 'up';
  readonly #to: Site;
  readonly #lines = new Set<Duplex>();
  #held: (() => void)[] = [];

  constructor(to: Site) {
    this.#to = to;
  }

  /** `down` drops the bytes that wait, and `up` delivers them. */
  set(state: LinkState): void {
    this.#state = state;
    if (state === 'down') for (const line of this.#lines) line.destroy();
    if (state === 'down' || state === 'up') for (const pass of this.#held.splice(0)) pass();
  }

  readonly dial = async (): Promise<Duplex> => {
    if (this.#state !== 'up') throw new TypeError('the network is down');
    const far = this.#to.broker.openStream();
    let hasWaited = false;
    const near: Duplex = new Duplex({
      read: () => {},
      write: (chunk: Buffer, _, done) => {
        const copy = Buffer.from(chunk);
        const pass = () => void (near.destroyed || far.destroyed || far.write(copy));
        hasWaited = this.#state === 'stalled' || (hasWaited && this.#state !== 'up');
        if (hasWaited) this.#held.push(pass);
        else pass();
        done();
      },
    });
    far.on('data', (chunk: Buffer) => {
      const copy = Buffer.from(chunk);
      const pass = () => void (near.destroyed || near.push(copy));
      if (this.#state === 'up') pass();
      else this.#held.push(pass);
    });
    far.on('error', () => {}).on('close', () => near.destroy());
    this.#lines.add(near);
    return near.on('close', () => {
      this.#lines.delete(near);
      far.destroy();
    });
  };
}

export interface SiteBridge {
  readonly settings: Pick<BridgeSettings, 'url' | 'trust_origin'>;
  readonly deps: Pick<StartBridgesDeps, 'dial' | 'createSink'>;
}

export class Site {
  readonly name: string;
  readonly release: Release;
  readonly clock: ManualClock;
  readonly configured: SiteBridge[] = [];
  bridges: Bridge[] = [];
  readonly #prng: Prng;
  #disk: { readonly broker: TestBroker; readonly records: MemoryRecords; readonly clusterId: string } | undefined;

  constructor(name: string, release: Release, { prng, wallTimeMs }: { prng: Prng; wallTimeMs: number }) {
    this.name = name;
    this.release = release;
    this.#prng = prng;
    this.clock = new release.ManualClock({ wallTimeMs });
  }

  get #running() {
    if (this.#disk === undefined) throw new TypeError('the site has not been started');
    return this.#disk;
  }

  get broker(): TestBroker {
    return this.#running.broker;
  }

  get clusterId(): string {
    return this.#running.clusterId;
  }

  /** Starts the broker on an empty disk, whose offsets begin at 0. */
  async format(clusterId: string): Promise<void> {
    await this.close();
    const options = {
      clock: this.clock,
      auth: { anonymous: 'everywhere' },
      engine: { streams: ['uns uns/#'] },
    } as const;
    const broker = await this.release.TestBroker.start(options);
    await broker.meta.put('mqtt/bridges-id', Buffer.from(clusterId));
    this.#disk = { broker, records: new MemoryRecords(broker), clusterId };
  }

  startBridges(): void {
    const { broker, records, clusterId } = this.#running;
    const shared = { clock: this.clock, prng: this.#prng, logger: nullLogger, clusterId, isOwner: () => true, records };
    this.bridges = this.configured.flatMap(({ settings, deps }, index) =>
      this.release.startBridges(
        { [`b${index}`]: { ...DEFAULTS, ...settings } },
        { ...shared, broker: broker.running, ...deps },
      ),
    );
  }

  async kill(): Promise<void> {
    const killed = this.broker.kill();
    this.#stopBridges();
    await killed;
    this.startBridges();
  }

  async close(): Promise<void> {
    this.#stopBridges();
    await this.#disk?.broker.close();
  }

  /** Does not wait, because a killed broker never answers its bridges. */
  #stopBridges(): void {
    for (const bridge of this.bridges.splice(0)) void bridge.close();
  }
}
