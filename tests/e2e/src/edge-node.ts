// A Sparkplug edge node with one device, on Eclipse Tahu's client. Each birth gives the metrics other aliases.

import { once } from 'node:events';
import sparkplug, { type UPayload } from 'sparkplug-client';

/** A metric, as a row of the historian should have it. */
interface PublishedMetric {
  readonly device: string | null;
  readonly event: string;
  readonly name: string;
  readonly value: string;
  readonly time: Date;
}

/** Two of each have one type, so that a wrong alias gives a wrong name instead of an error. */
const METRICS = {
  node: [
    ['Uptime', 'UInt32'],
    ['Errors', 'UInt32'],
  ],
  device: [
    ['Oven/Celsius', 'Double'],
    ['Oven/Bar', 'Double'],
    ['Offset', 'Int32'],
    ['Batch', 'String'],
  ],
} as const;
const DEVICE = 'oven';
const FACTORS = { UInt32: 1, Double: 0.25, Int32: -1 } as const;

export class EdgeNode {
  readonly published: PublishedMetric[] = [];
  messages = 0;
  readonly #group: string;
  #client: ReturnType<typeof sparkplug.newClient> | undefined;
  #births = 0;

  constructor(group: string) {
    this.#group = group;
  }

  /** Connects, and publishes the births. */
  async connect(serverUrl: string): Promise<void> {
    const login = { username: '', password: '', clientId: 'line1', mqttOptions: { reconnectPeriod: 0 } };
    this.#client = sparkplug.newClient({ serverUrl, groupId: this.#group, edgeNode: 'line1', ...login });
    this.#client.on('error', () => {}); // the server is killed
    await once(this.#client, 'birth');
    this.publishBirths();
  }

  stop(): void {
    this.#client?.stop();
  }

  publishBirths(): void {
    this.#births++;
    this.#client?.publishNodeBirth(this.#payload('NBIRTH'));
    this.#client?.publishDeviceBirth(DEVICE, this.#payload('DBIRTH'));
  }

  publishData(count: number): void {
    for (let left = count; left > 0; left--) {
      this.#client?.publishNodeData(this.#payload('NDATA'));
      this.#client?.publishDeviceData(DEVICE, this.#payload('DDATA'), { compress: left % 5 === 0 });
    }
  }

  #payload(event: 'NBIRTH' | 'DBIRTH' | 'NDATA' | 'DDATA'): UPayload {
    this.messages++;
    const device = event.startsWith('D') ? DEVICE : null;
    const all = device === null ? METRICS.node : METRICS.device;
    const metrics = all.map(([name, type], index) => {
      const number = this.published.length + 1;
      const value = type === 'String' ? `batch ${number}` : number * FACTORS[type];
      const timestamp = Date.UTC(2026, 0, 1) + number;
      this.published.push({ device, event, name, value: String(value), time: new Date(timestamp) });
      const alias = (device === null ? 0 : 10) + ((index + this.#births) % all.length);
      return { ...(event.endsWith('BIRTH') && { name }), alias, type, value, timestamp };
    });
    return { timestamp: Date.now(), metrics };
  }
}
