// An alias gets its name from the birth that was valid for its message, or is refused.

import { describe, expect, it } from '@jest/globals';
import { at } from '@robustmq/stdx/at';
import fc from 'fast-check';
import {
  RECALL_MS,
  SparkplugDecoder,
  type SparkplugMessage,
  type StoredSparkplugMessage,
} from '../src/sparkplug/sparkplug-decoder.js';
import { codeOf, DBIRTH, DDATA, encode, int, metricsOf, NBIRTH, NDATA, named, reasonOf } from './sparkplug-messages.js';

const RUNS = 100;

type Fields = Partial<SparkplugMessage> & { readonly sentAtMs?: number };

/** By default, the edge node's clock agrees with the broker's. */
function message(topic: string, name: string | undefined, atMs: number, fields: Fields): SparkplugMessage {
  const { sentAtMs = atMs, ...rest } = fields;
  const one = name === undefined ? int(1, { alias: '0' }) : named(name, 'Int8', undefined, { alias: '0' });
  const payload = encode([one], Number.isNaN(sentAtMs) ? {} : { timestamp: String(sentAtMs) });
  return { topic, payload, publishedAtMs: atMs, timeMs: atMs, ...rest };
}

/** Gives the alias 0 a name. */
const birth = (name: string, atMs: number, fields: Fields = {}) => message(NBIRTH, name, atMs, fields);
const data = (atMs: number, fields: Fields = {}) => message(NDATA, undefined, atMs, fields);
const from = (offset: number, atMs = offset): Fields => ({ origin: { log: 'plant', offset, atMs }, sentAtMs: 7 });

function decoderWith(births: readonly StoredSparkplugMessage[], birthsBytesMax?: number): SparkplugDecoder {
  const decoder = new SparkplugDecoder(birthsBytesMax === undefined ? {} : { birthsBytesMax });
  for (const one of births) decoder.addCertificate({ ...one, topic: `$sparkplug/certificates/${one.topic}` });
  return decoder;
}

/** Decodes the messages, and returns the name in the last one, or why it is refused. */
function lastName(decoder: SparkplugDecoder, ...messages: SparkplugMessage[]): string {
  const decoded = at(
    messages.map((one) => decoder.decode(one)),
    messages.length - 1,
  );
  return decoded.kind === 'metrics' ? String(metricsOf(decoded)[0]?.name) : reasonOf(decoded);
}

const AMBIGUOUS = /^metrics\[0\] has an alias that a rebirth has changed/;
const NO_BIRTH = /^metrics\[0\] needs a birth, but none is known/;

describe('in the flow', () => {
  it('follows each birth, also after a death', () => {
    const decoder = decoderWith([]);
    expect(lastName(decoder, data(5))).toMatch(NO_BIRTH);
    expect(lastName(decoder, birth('a', 5), data(5))).toBe('a');
    expect(lastName(decoder, birth('b', 5), data(5, { topic: 'spBv1.0/plant/NDEATH/press' }), data(5))).toBe('b');
    expect(lastName(decoder, data(5, { topic: 'spBv1.0/other/NDATA/press' }))).toMatch(NO_BIRTH);
  });

  it('an unreadable birth leaves no table, but one with an invalid value does', () => {
    const decoder = decoderWith([]);
    expect(lastName(decoder, birth('a', 1), birth('', 2, { payload: Buffer.of(255) }), data(3))).toMatch(
      /could not be/,
    );
    const payload = encode([
      int(1, { name: 'x', datatype: codeOf('Float') }),
      named('b', 'Int8', undefined, { alias: '0' }),
    ]);
    expect(lastName(decoder, birth('', 4, { payload }))).toMatch(/no valid Float/);
    expect(lastName(decoder, data(5))).toBe('b');
  });

  it('refuses an alias that its birth uses twice, or with another type', () => {
    const payload = encode(['a', 'b'].map((name) => named(name, 'Int8', undefined, { alias: '0' })));
    expect(lastName(decoderWith([]), birth('', 1, { payload }), data(2))).toMatch(/birth uses twice/);
    const typed = encode([int(1, { alias: '0', datatype: codeOf('UInt8') })]);
    expect(lastName(decoderWith([]), birth('a', 1), data(2, { payload: typed }))).toMatch(/another data type/);
  });

  it('a resent birth defines nothing, and resent data gets the birth of its time', () => {
    const decoder = decoderWith([]);
    const resent = { outOfOrder: true };
    expect(lastName(decoder, birth('a', 10), birth('b', 20), birth('c', 25, resent))).toBe('c');
    expect(lastName(decoder, data(30))).toBe('b');
    expect(lastName(decoder, data(15, resent))).toBe('a');
    expect(lastName(decoder, data(5, resent))).toMatch(NO_BIRTH);
  });

  it('uses the certificate of a birth that retention has deleted ahead of the bridge', () => {
    expect(lastName(decoderWith([birth('a', 10), birth('b', 5000)]), birth('a', 10), data(5001))).toBe('b');
  });

  it("trusts the flow when a reboot resets the edge node's clock", () => {
    const births = [birth('a', 10, { sentAtMs: 9000 }), birth('b', 20, { sentAtMs: 1 })];
    const decoder = decoderWith(births);
    expect(lastName(decoder, at(births, 0), data(20, { sentAtMs: 9500 }))).toBe('a');
    expect(lastName(decoder, at(births, 1), data(20, { sentAtMs: 2 }))).toBe('b');
  });
});

describe('after a restart', () => {
  const history = [birth('a', 10_000), birth('b', 20_000)];

  it('tells apart a millisecond before and after a rebirth', () => {
    expect(lastName(decoderWith(history), data(19_999))).toBe('a');
    expect(lastName(decoderWith(history), data(20_001))).toBe('b');
    expect(lastName(decoderWith(history), data(9999))).toMatch(NO_BIRTH);
  });

  it("within the rebirth's millisecond, asks the edge node's clock, and then the stream", () => {
    expect(lastName(decoderWith(history), data(20_000, { sentAtMs: 19_999 }))).toBe('a');
    expect(lastName(decoderWith(history), data(20_000, { sentAtMs: 20_001 }))).toBe('b');
    expect(lastName(decoderWith(history), data(20_000))).toMatch(AMBIGUOUS);
    expect(lastName(decoderWith(history), data(18_000), data(20_000))).toBe('a');
    for (const [recalled, name] of [[[], 'a'] as const, [history.slice(1), 'b'] as const]) {
      const decoder = decoderWith(history);
      decoder.recall(recalled, 20_000 - RECALL_MS);
      expect(lastName(decoder, data(20_000))).toBe(name);
    }
  });

  it('is in no doubt if the rebirth keeps or adds the alias', () => {
    const payload = encode([named('a', 'Int8', undefined, { alias: '0' }), named('new', 'Int8')]);
    expect(lastName(decoderWith([birth('a', 10), birth('', 20, { payload })]), data(20))).toBe('a');
    const without = birth('', 10, { payload: encode([named('old', 'Int8')]) });
    expect(lastName(decoderWith([without, birth('a', 20)]), data(20))).toBe('a');
  });

  it('refuses an alias if the two clocks disagree, but ignores a timestamp that fits no birth', () => {
    expect(lastName(decoderWith(history), data(19_000, { sentAtMs: 21_000 }))).toMatch(AMBIGUOUS);
    expect(lastName(decoderWith(history), data(21_000, { sentAtMs: 19_000 }))).toMatch(AMBIGUOUS);
    expect(lastName(decoderWith(history), data(21_000, { sentAtMs: 0 }))).toBe('b');
  });

  it("keeps the order of births when the broker's clock is set back", () => {
    const births = [birth('a', 10), birth('b', 900_000, { sentAtMs: 20 }), birth('c', 30)];
    expect(lastName(decoderWith(births), data(950_000))).toBe('c');
    expect(lastName(decoderWith(births), data(25))).toBe('b');
  });

  it("a later reboot that resets the edge node's clock raises no doubt", () => {
    expect(lastName(decoderWith([birth('a', 10_000), birth('b', 20_000, { sentAtMs: 5 })]), data(15_000))).toBe('a');
  });

  it('a dead letter from beyond the flow does not get the birth that the flow has reached', () => {
    const births = [birth('a', 10_000, { sentAtMs: 6 }), birth('b', 20_000, { sentAtMs: 5 })];
    const resent = data(25_000, { sentAtMs: 5005, outOfOrder: true });
    expect(lastName(decoderWith(births), at(births, 0), resent)).toMatch(AMBIGUOUS);
  });

  it('ignores a repeated and a deleted certificate', () => {
    const device = birth('d', 20_001, { topic: DBIRTH });
    const deletion = birth('', 30_000, { payload: Buffer.alloc(0) });
    const decoder = decoderWith([...history, device, at(history, 1), deletion]);
    expect([lastName(decoder, data(40_000)), lastName(decoder, data(40_000, { topic: DDATA }))]).toEqual(['b', 'd']);
  });
});

it("an NBIRTH ends its devices' births, in the flow and in the history", () => {
  const births = [birth('n', 10), birth('d', 10, { topic: DBIRTH }), birth('n', 20)];
  const deviceData = (atMs: number) => data(atMs, { topic: DDATA });
  expect(lastName(decoderWith(births), deviceData(15))).toBe('d');
  expect(lastName(decoderWith(births), deviceData(25))).toMatch(/needs a DBIRTH/);
  expect(lastName(decoderWith([]), ...births.slice(0, 2), birth('n', 10), deviceData(10))).toMatch(/needs a DBIRTH/);
});

describe("behind a plant's link", () => {
  it('repeated data gets its own birth by its origin, and is refused without one', () => {
    expect(lastName(decoderWith([]), birth('a', 5, from(1)), birth('b', 5, from(3)), data(9, from(2)))).toBe('a');
    expect(lastName(decoderWith([]), birth('b', 5, from(3)), data(9, from(2)))).toMatch(NO_BIRTH);
    expect(lastName(decoderWith([]), birth('a', 1), birth('b', 3), data(9, { sentAtMs: 2 }))).toMatch(AMBIGUOUS);
  });

  it('after a restart, a repeat is also checked against the certificates', () => {
    const [a, b] = [birth('a', 1), birth('b', 3)];
    expect(lastName(decoderWith([a, b]), b, data(9, { sentAtMs: 2 }))).toMatch(AMBIGUOUS);
  });

  it('a repeated birth does not replace a later one', () => {
    const births = [birth('a', 5, from(1)), birth('b', 5, from(3)), birth('a', 9, from(1))];
    expect(lastName(decoderWith(births), data(9, from(4)))).toBe('b');
  });

  it("without origins, a repeated NBIRTH in the message's millisecond does not end the device's birth", () => {
    const first = [birth('n', 1), birth('a', 2, { topic: DBIRTH }), birth('b', 3, { topic: DBIRTH })];
    const repeats = first.slice(0, 2).map((one) => ({ ...one, publishedAtMs: 9 }));
    expect(lastName(decoderWith([...first, ...repeats]), data(9, { topic: DDATA, sentAtMs: 4 }))).toMatch(AMBIGUOUS);
  });

  it('a restored disk may use lower offsets', () => {
    const births = [birth('a', 10, from(1)), birth('b', 20, from(90)), birth('c', 30, from(5, 200))];
    expect(lastName(decoderWith([]), ...births, data(40, from(6, 201)))).toBe('c');
    expect(lastName(decoderWith(births), data(40, from(95, 300)))).toBe('c');
  });
});

describe('the bound on memory', () => {
  const names = (count: number) => Array.from({ length: count }, (_, n) => `name ${n}`);

  it('shares equal tables', () => {
    const payload = encode(names(100).map((name, alias) => named(name, 'Int8', undefined, { alias: String(alias) })));
    const births = names(20).map((node) => birth('', 1, { payload, topic: NBIRTH + node }));
    expect(decoderWith(births, 50_000).excess).toEqual({ forgotten: 0, dropped: 0 });
  });

  it('forgets the oldest births, and still decodes a backlog that has them', () => {
    const births = names(100).map((name, n) => birth(name, 10_000 * (n + 1)));
    const decoder = decoderWith(births, 20_000);
    expect(decoder.excess.forgotten).toBeGreaterThan(50);
    expect(lastName(decoder, data(10_001))).toMatch(NO_BIRTH);
    expect(births.map((one) => lastName(decoder, one, data(one.publishedAtMs + 1)))).toEqual(names(100));
    expect(decoder.excess.dropped).toBe(0);
  });

  it('does not use an older certificate in the place of a forgotten birth', () => {
    const births = names(100).map((name, n) => birth(name, 10_000 * (n + 1)));
    const resent = data(20_001, { outOfOrder: true });
    expect(lastName(decoderWith(births.slice(0, 1), 20_000), ...births, resent)).toMatch(NO_BIRTH);
  });

  it('reports a birth that does not fit, and does not use the one before it', () => {
    const large = encode(names(100).map((name, alias) => named(name, 'Int8', undefined, { alias: String(alias) })));
    const decoder = decoderWith([birth('a', 1)], 10_000);
    expect(lastName(decoder, birth('', 2, { payload: large }), data(3))).toMatch(/did not fit/);
    expect(decoder.excess.dropped).toBe(1);
    expect(lastName(decoder, birth('b', 4), data(5))).toBe('b');
    for (const node of names(100)) decoder.decode(birth('b', 6, { topic: NBIRTH + node }));
    expect(lastName(decoder, data(7, { topic: `${NDATA}name 99` }))).toMatch(/did not fit/);
    expect(lastName(decoder, data(7))).toBe('b');
  });
});

describe('a model of an edge node, a link and a bridge that restarts', () => {
  const gap = fc.constantFrom(0, 0, 0, 1, 1, 2, 700, 5000);
  const step = fc.record({
    topic: fc.constantFrom(NBIRTH, DBIRTH, NDATA, NDATA, DDATA, DDATA),
    name: fc.constantFrom('a', 'b', 'c'),
    edgeGapMs: gap,
    brokerGapMs: gap,
    /** After this message, the link is cut, and repeats this many. */
    repeats: fc.constantFrom(0, 0, 0, 0, 2, 5),
  });
  const scenario = fc.record({
    steps: fc.array(step, { minLength: 1, maxLength: 30, size: 'max' }),
    resumeAt: fc.nat(),
    certifiedAhead: fc.nat(40),
    /** On a shared shard, each retained message of a topic has a later time than the one before. */
    isIncreasing: fc.boolean(),
  });
  type Scenario = typeof scenario extends fc.Arbitrary<infer Value> ? Value : never;

  interface World {
    readonly link: 'none' | 'with origins' | 'without origins';
    readonly edgeClock: 'ticks with each message' | 'may stand still' | 'absent';
    readonly recalls: boolean;
  }

  /** Returns the broker's stream, with the right name for each data message. */
  function streamOf({ steps }: Scenario, { link, edgeClock }: World) {
    const sent: { topic: string; born?: string; name?: string; fields: Fields }[] = [];
    const stream: { message: SparkplugMessage; name: string | undefined }[] = [];
    const names = new Map<string, string>();
    let [edgeMs, brokerMs] = [100_000, 500_000];
    for (const { name, edgeGapMs, brokerGapMs, repeats, ...wanted } of steps) {
      const isDevice = wanted.topic === DBIRTH || wanted.topic === DDATA;
      const topic = !names.has(NBIRTH) ? NBIRTH : isDevice && !names.has(DBIRTH) ? DBIRTH : wanted.topic;
      edgeMs += edgeGapMs + (edgeClock === 'ticks with each message' ? 1 : 0);
      const origin = link === 'with origins' ? { log: 'plant', offset: sent.length, atMs: edgeMs } : undefined;
      const fields = { origin, sentAtMs: edgeClock === 'absent' ? Number.NaN : edgeMs };
      if (topic === NBIRTH) names.clear();
      if (topic === NBIRTH || topic === DBIRTH) {
        names.set(topic, name);
        sent.push({ topic, born: name, fields });
      } else sent.push({ topic, name: String(names.get(topic.replace('DATA', 'BIRTH'))), fields });
      brokerMs += brokerGapMs;
      const repeated = link === 'none' || repeats === 0 ? [] : sent.slice(-repeats);
      for (const one of [...sent.slice(-1), ...repeated])
        stream.push({ message: message(one.topic, one.born, brokerMs, one.fields), name: one.name });
    }
    return stream;
  }

  /** Returns the number of refusals, and fails on a wrong name. */
  function run(given: Scenario, world: World): number {
    const stream = streamOf(given, world);
    const resumeAt = given.resumeAt % stream.length;
    const lastMs = new Map<string, number>();
    const certificates = stream.slice(0, resumeAt + given.certifiedAhead).flatMap(({ message: one, name }) => {
      if (name !== undefined) return [];
      const publishedAtMs = Math.max(one.publishedAtMs, (lastMs.get(one.topic) ?? 0) + Number(given.isIncreasing));
      lastMs.set(one.topic, publishedAtMs);
      return { ...one, publishedAtMs };
    });
    const decoder = decoderWith(certificates);
    const sinceMs = at(stream, resumeAt).message.publishedAtMs - RECALL_MS;
    const earlier = stream.slice(0, resumeAt).map((one) => one.message);
    if (world.recalls)
      decoder.recall(
        earlier.filter(({ publishedAtMs }) => publishedAtMs >= sinceMs),
        sinceMs,
      );
    let refusals = 0;
    const check = (one: SparkplugMessage, name: string | undefined) => {
      const found = lastName(decoder, one);
      if (name === undefined) return;
      if (found.length === 1) expect(found).toBe(name);
      else if (!one.outOfOrder || world.link === 'with origins') refusals++;
    };
    for (const { message: one, name } of stream.slice(resumeAt)) check(one, name);
    for (const { message: one, name } of stream) check({ ...one, outOfOrder: true }, name);
    return refusals;
  }

  it.each<World>([
    { link: 'none', edgeClock: 'may stand still', recalls: true },
    { link: 'none', edgeClock: 'absent', recalls: true },
    { link: 'none', edgeClock: 'ticks with each message', recalls: false },
    { link: 'with origins', edgeClock: 'may stand still', recalls: false },
    { link: 'with origins', edgeClock: 'absent', recalls: true },
  ])('names every alias: %j', (world) => {
    fc.assert(
      fc.property(scenario, (given) => expect(run(given, world)).toBe(0)),
      { seed: 1, numRuns: RUNS },
    );
  });

  it.each<World>([
    { link: 'none', edgeClock: 'may stand still', recalls: false },
    { link: 'none', edgeClock: 'absent', recalls: false },
    { link: 'without origins', edgeClock: 'ticks with each message', recalls: false },
    { link: 'without origins', edgeClock: 'ticks with each message', recalls: true },
  ])('refuses some aliases, and names none wrongly: %j', (world) => {
    let refusals = 0;
    fc.assert(
      fc.property(scenario, (given) => {
        refusals += run(given, world);
      }),
      { seed: 1, numRuns: RUNS },
    );
    expect(refusals).toBeGreaterThan(0);
  });
});
