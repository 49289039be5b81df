// Devices number their messages across all their topics, as in Sparkplug, and a host requests everything again when one
// is missing or out of order. The host disconnects and brokers are killed meanwhile.
//
//   MESSAGES=1000000 node ../../scripts/jest.mjs cross-topic-order    any number of messages; SEED selects the history

import { expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import { Cluster, type Life } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

const MESSAGES = Number(process.env['MESSAGES'] ?? 4000);
const SEED = process.env['SEED'] ?? '1';
const DEVICES = 5;
const KINDS = ['NDATA', 'DDATA', 'DBIRTH', 'NDEATH', 'STATE'];
/** Messages per device between two clock advances. */
const TOGETHER = Math.min(100, MESSAGES / 100);
const ROUNDS_TO_A_KILL = 7;
const TIME_MS = 30_000 + MESSAGES;

class Device {
  readonly name: string;
  readonly #cluster: Cluster;
  readonly #unacknowledged = new Map<number, number>();
  #client: ScriptedClient | undefined;
  life: Life | undefined;
  count = 0;

  constructor(cluster: Cluster, name: string) {
    this.#cluster = cluster;
    this.name = name;
  }

  /** Connects, and resends unacknowledged messages before any new one. */
  async connect(life: Life): Promise<void> {
    this.life = life;
    const onPacket = ({ name, packetId }: { readonly name: string; readonly packetId: number }) => {
      if (name === 'puback') this.#unacknowledged.delete(packetId);
    };
    this.#client = await this.#cluster.connect(life, { clientId: this.name, onPacket });
    const again = [...this.#unacknowledged.values()];
    this.#unacknowledged.clear();
    for (const number of again) this.#send(number);
  }

  publish(messages: number): void {
    for (let i = 0; i < messages; i++) this.#send(this.count++);
  }

  #send(number: number): void {
    const topicName = `spBv1.0/plant/${KINDS[number % KINDS.length]}/${this.name}`;
    const packetId = this.#client?.publish(topicName, `${this.name} ${number}`);
    if (packetId !== undefined) this.#unacknowledged.set(packetId, number);
  }

  broken(): void {
    this.#client?.breakOff();
    this.life = undefined;
  }
}

class Host {
  readonly next = new Map<string, number>();
  readonly faults: string[] = [];
  readonly #cluster: Cluster;
  #client: ScriptedClient | undefined;
  life: Life | undefined;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  async connect(life: Life): Promise<void> {
    this.life = life;
    this.#client = await this.#cluster.connect(life, durable('host'));
    this.#client.subscribe('spBv1.0/#');
  }

  /** QoS 1 allows duplicates after a crash. */
  look(): void {
    for (const payload of this.#client?.received.splice(0).map((message) => message.payload) ?? []) {
      const [device = '', text] = payload.split(' ');
      const number = Number(text);
      const expected = this.next.get(device) ?? 0;
      if (number > expected) this.faults.push(`${device}: ${number} came, and ${expected} had not`);
      if (number >= expected) this.next.set(device, number + 1);
    }
  }

  async leave(): Promise<void> {
    await this.#client?.disconnect();
    this.look();
    this.life = undefined;
  }

  broken(): void {
    this.#client?.breakOff();
    this.look();
    this.life = undefined;
  }
}

it(
  'The host gets every message of a device in order across topics, however often it disconnects and brokers are killed',
  async () => {
    const prng = createPrng(SEED);
    const cluster = new Cluster({ trimIntervalMs: 2000 });
    const lives = [await cluster.start(1), await cluster.start(2), await cluster.start(3)];
    const any = () => prng.pick(lives);
    const devices = Array.from({ length: DEVICES }, (_, i) => new Device(cluster, `edge${i}`));
    const host = new Host(cluster);
    await host.connect(any());
    for (let round = 1; devices.some(({ count }) => count < MESSAGES / DEVICES); round++) {
      for (const device of devices) if (device.life === undefined) await device.connect(any());
      for (const device of devices) device.publish(TOGETHER);
      if (round % ROUNDS_TO_A_KILL === 0) {
        const life = any(); // the last messages are still in flight
        cluster.kill(life);
        for (const one of [host, ...devices]) if (one.life === life) one.broken();
        lives[lives.indexOf(life)] = await cluster.start(life.node);
      }
      await cluster.pass(20);
      host.look();
      if (host.life === undefined) await host.connect(any());
      else if (prng.chance(1 / 3)) await host.leave();
    }
    for (const device of devices) if (device.life === undefined) await device.connect(any());
    if (host.life === undefined) await host.connect(any());
    await cluster.during(cluster.clock.advanceAndSettle(5_000));
    host.look();
    expect(host.faults).toEqual([]);
    expect(Object.fromEntries(host.next)).toEqual(Object.fromEntries(devices.map(({ name, count }) => [name, count])));
    await cluster.close();
  },
  TIME_MS,
);
