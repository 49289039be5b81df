import { Duplex } from 'node:stream';
import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { tryEachAddress } from '../src/contract/address-failover.js';
import { BridgeError } from '../src/errors.js';
import { KafkaSink } from '../src/kafka/kafka-sink.js';
import type { User } from '../src/kafka/sasl.js';
import { MemoryKafka } from './memory-kafka.js';
import { attempt, sinkMessage } from './sink-message.js';
import { TwoBrokers } from './two-brokers.js';

type Dial = () => Promise<Duplex>;

const serverThat = (onRequest: (stream: Duplex) => void) => async () =>
  new Duplex({
    read() {},
    write(_chunk, _encoding, done) {
      queueMicrotask(() => onRequest(this));
      done();
    },
  });

const BROKEN = {
  closes: serverThat((stream) => stream.destroy()),
  hangs: serverThat(() => {}),
  'speaks HTTP': serverThat((stream) => stream.push('HTTP/1.1 400 Bad Request\r\n\r\n')),
  refuses: () => Promise.reject(new BridgeError('REFUSED', 'wrong password')),
};

describe('Kafka', () => {
  function open(servers: Readonly<Record<string, Dial>>, user?: User) {
    const clock = new ManualClock();
    const dialed: string[] = [];
    const addresses = Object.keys(servers).map((host) => ({ host, port: 9092 }));
    const dial = ({ host }: { readonly host: string }) => {
      dialed.push(host);
      return (servers[host] ?? BROKEN.closes)();
    };
    const sink = new KafkaSink({ addresses, tls: undefined, user, topics: ['t'] }, { clock, dial });
    const connect = async () => {
      const connected = sink.connect().then(() => 'connected', String);
      for (let second = 0; second < 15; second++) await clock.advanceAndSettle(1000);
      return await Promise.race([connected, 'still connecting']);
    };
    return { sink, dialed, connect };
  }

  function healthy(): MemoryKafka {
    const kafka = new MemoryKafka();
    kafka.topics.set('t', 1);
    return kafka;
  }

  const message = sinkMessage(Buffer.alloc(1), { topic: 't', id: '<a>' });

  it.each(Object.entries(BROKEN))('skips an address that %s, and tries it last from then on', async (_, first) => {
    const kafka = healthy();
    const { sink, dialed, connect } = open({ first, kafka: kafka.dial });
    expect(await connect()).toBe('connected');
    dialed.length = 0;
    kafka.throttleMs = 1; // the next request needs a new connection
    await attempt(sink, [message]);
    expect(await connect()).toBe('connected');
    expect([kafka.logs.get('t 0'), dialed]).toEqual([['a'], ['kafka']]);
  });

  it('tries only one SASL mechanism on a server that hangs, and names each failure', async () => {
    const { connect } = open({ first: BROKEN.hangs, second: BROKEN.refuses }, { name: 'ann', password: 'x' });
    expect(await connect()).toMatch(/first:9092: .* within 10 s; second:9092: wrong password/);
  });

  it('asks another broker for the metadata after a leader has timed out', async () => {
    const kafka = healthy();
    const { sink, dialed } = open({ kafka: kafka.dial, other: kafka.dial });
    kafka.errors.set('t', 7);
    await attempt(sink, [message]);
    await attempt(sink, [message]);
    expect(dialed).toEqual(['kafka', 'other']);
  });

  it('waits for a broker that is loading producer ids, but not forever', async () => {
    const [stuck, kafka] = [healthy(), healthy()];
    stuck.producerIdErrors.push(...Array(100).fill(14));
    kafka.producerIdErrors.push(14, 14);
    expect(await open({ stuck: stuck.dial, kafka: kafka.dial }).connect()).toBe('connected');
  });
});

it.each(Object.entries(BROKEN))('MQTT skips an address that %s', async (_, first) => {
  await using two = await TwoBrokers.start();
  const bridge = await two.startBridge(
    { url: ['mqtt://first', 'mqtt://cloud'], out: ['t'] },
    { dial: async (url) => (url === 'mqtt://first' ? await first() : two.cloud.openStream()) },
  );
  await two.advance(60_000);
  expect(bridge.state).toEqual({ kind: 'connected' });
});

it.each(['REFUSED', 'UNREACHED'] as const)('one refusal and one %s count as the latter', async (code) => {
  const errors = Object.entries({ a: new BridgeError('REFUSED', 'no'), b: new BridgeError(code, 'no') });
  await expect(tryEachAddress(errors, (error) => Promise.reject(error))).rejects.toMatchObject({ code, message: 'no' });
});
