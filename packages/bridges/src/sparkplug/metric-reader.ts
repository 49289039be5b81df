// Turns the metrics of one payload into flat records, with the names and types of their birth.

import type { Metric, Payload } from '../gen/sparkplug/v1/payload.js';
import type { ValidTables } from './birth-history.js';
import { type Definition, fullNameOf, isSameDefinition } from './birth-table.js';
import { type Budget, Refusal } from './bounds.js';
import { type DataType, dataTypeOf, isoTimeOf, MetricRefusal, TEMPLATE } from './data-types.js';
import { qualityOf } from './read-payload.js';
import { jsonBytesOf, METRIC_FRAME_BYTES, type MetricValue, type SparkplugMetric } from './sparkplug-metric.js';
import type { SparkplugTopic } from './sparkplug-topic.js';

/** The specification requires a quality only if it is not this one. */
const GOOD = 192;
/** A birth's session number and the commands that it offers are no readings. */
const CONTROL = /^(?:bdSeq$|(?:Node|Device) Control\/)/;
const REBIRTH = 'request a rebirth from the edge node';

const WITHOUT_TABLE: Readonly<Record<Extract<ValidTables, string>, string>> = {
  'no birth': `needs a birth, but none is known for its time: ${REBIRTH}`,
  ended: `needs a DBIRTH, but none has followed the node's last NBIRTH: ${REBIRTH}`,
  unreadable: `needs a birth that could not be decoded: correct that birth, and ${REBIRTH}`,
  excess: "needs a birth that did not fit into the bridge's memory: use one bridge for each Sparkplug group",
};

/** What a metric takes from the template or the payload around it. */
interface Surroundings {
  readonly name: string;
  /** For refusals, such as `3].metrics[`. */
  readonly position: string;
  readonly timestamp: string | undefined;
  readonly quality: number | null;
  readonly historical: boolean;
}

export class MetricReader {
  readonly #topic: SparkplugTopic;
  readonly #fallbackMs: number;
  readonly #budget: Budget;
  readonly #frameBytes: number;
  readonly #records: SparkplugMetric[] = [];
  #tables: ValidTables = [];
  /** The metrics of a message mostly have one time, and formatting it is slow. */
  #timestamp: string | undefined;
  #time: string | undefined;

  constructor(topic: SparkplugTopic, fallbackMs: number, budget: Budget) {
    this.#topic = topic;
    this.#fallbackMs = fallbackMs;
    this.#budget = budget;
    this.#frameBytes = METRIC_FRAME_BYTES + jsonBytesOf(topic.owner);
  }

  /** A birth needs no `tables`. Throws a Refusal. */
  read({ metrics, timestamp }: Payload, tables: ValidTables = []): SparkplugMetric[] {
    const { kind, event } = this.#topic;
    const payload = { name: '', position: '', timestamp, quality: GOOD, historical: false };
    this.#tables = tables;
    if (kind !== 'DEATH') this.#readAll(metrics, payload);
    // An NDEATH is a will, so its timestamp is from the start of the connection.
    else this.#add(undefined, null, { ...payload, quality: null, ...(event === 'NDEATH' && { timestamp: undefined }) });
    return this.#records;
  }

  #readAll(metrics: readonly Metric[], around: Surroundings): void {
    let index = 0;
    try {
      for (const metric of metrics) {
        this.#readOne(metric, around, index);
        index++;
      }
    } catch (error) {
      if (!(error instanceof MetricRefusal)) throw error;
      throw new Refusal(`metrics[${around.position}${index}] ${error.message}`);
    }
  }

  #readOne(metric: Metric, around: Surroundings, index: number): void {
    const wire = metric.isNull ? undefined : metric.value;
    if (metric.isTransient || (wire?.$case === 'templateValue' && wire.value.isDefinition)) return;
    const { name, datatype } = this.#definitionOf(metric, around.name);
    if (this.#topic.kind === 'BIRTH' && around.name === '' && CONTROL.test(name)) return;
    const type = dataTypeOf(datatype);
    const quality = qualityOf(metric, this.#budget);
    const own = {
      name,
      position: around.position,
      timestamp: metric.timestamp ?? around.timestamp,
      quality: quality === undefined ? around.quality : quality,
      historical: around.historical || metric.isHistorical === true,
    };
    if (type === TEMPLATE && wire?.$case === 'templateValue') {
      this.#readAll(wire.value.metrics, { ...own, position: `${around.position}${index}].metrics[` });
      return;
    }
    const value = wire === undefined ? null : type.read(wire, this.#budget);
    if (value === undefined)
      throw new MetricRefusal(`has a value that is no valid ${type.name}: correct the edge node, or ${REBIRTH}`);
    this.#add(type, value, own);
  }

  #definitionOf(metric: Metric, parent: string): Definition {
    const { name, alias, datatype } = metric;
    if (name && datatype) return { name: fullNameOf(parent, name), datatype };
    if (this.#topic.kind === 'BIRTH')
      throw new MetricRefusal(`has no ${name ? 'data type' : 'name'}, which a birth requires: correct the edge node`);
    if (!name && alias === undefined) throw new MetricRefusal('has no name and no alias: correct the edge node');
    const tables = this.#tables;
    if (typeof tables === 'string') throw new MetricRefusal(WITHOUT_TABLE[tables]);
    const key = name ? 'a name' : 'an alias';
    let agreed: Definition | undefined;
    for (const table of tables) {
      const found = table.find(metric, parent);
      if (found === 'ambiguous') throw new MetricRefusal(`has ${key} that its birth uses twice: correct the edge node`);
      // A birth that lacks the metric is not the one that the edge node used.
      if (found === undefined) continue;
      if (agreed !== undefined && !isSameDefinition(agreed, found))
        throw new MetricRefusal(
          `has ${key} that a rebirth has changed, and may be from before or after it: if this repeats, correct the edge node's clock and request a rebirth`,
        );
      agreed = found;
    }
    if (agreed === undefined) throw new MetricRefusal(`has ${key} that its birth does not define: ${REBIRTH}`);
    if (datatype && datatype !== agreed.datatype)
      throw new MetricRefusal(`has another data type than in its birth: correct the edge node, or ${REBIRTH}`);
    return agreed;
  }

  #add(type: DataType | undefined, value: MetricValue, { name, timestamp, quality, historical }: Surroundings): void {
    const { group, node, device, event } = this.#topic;
    const isNumber = typeof value === 'number' || typeof value === 'bigint';
    const number = isNumber ? value : typeof value === 'boolean' ? Number(value) : null;
    const text = typeof value === 'string' && !type?.isBase64 ? value : null;
    const valueBytes = typeof value === 'object' ? 4 : jsonBytesOf(value) * (type?.isBase64 ? 1 : 2);
    this.#budget.addBytes(this.#frameBytes + jsonBytesOf(name) + valueBytes);
    this.#records.push({
      group,
      node,
      device,
      event,
      name: type === undefined ? null : name,
      type: type?.name ?? null,
      time: this.#timeOf(timestamp),
      value,
      number,
      text,
      quality,
      historical,
    });
  }

  #timeOf(timestamp: string | undefined): string {
    if (this.#time === undefined || timestamp !== this.#timestamp) {
      this.#timestamp = timestamp;
      this.#time = isoTimeOf(timestamp === undefined ? this.#fallbackMs : Number(timestamp));
    }
    if (this.#time !== undefined) return this.#time;
    throw new MetricRefusal('has a timestamp after the year 9999: send Unix milliseconds');
  }
}
