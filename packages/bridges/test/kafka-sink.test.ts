import { createServer, type Server, type Socket } from 'node:net';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { type Clock, ManualClock, systemClock } from '@robustmq/stdx/clock';
import { skipAloud } from '../../storage-adapter/test/servers.js';
import { checkSink } from '../src/create-sink.js';
import { KafkaConnection } from '../src/kafka/kafka-connection.js';
import { KafkaSink } from '../src/kafka/kafka-sink.js';
import { partitionOf } from '../src/kafka/partitioner.js';
import { saslHandshakeRequest } from '../src/kafka/requests.js';
import { scramFinalMessage } from '../src/kafka/sasl.js';
import { dialSocket } from '../src/mqtt/dial-socket.js';
import { hasKafkaMock, KafkaMock } from './kafka-mock.js';
import { attempt, sinkMessage, write } from './sink-message.js';

/** Shortens the chosen timers. The others keep their length, because the mock must respond within them. */
const speedingUp = (isChosen: (delayMs: number) => boolean): Clock => ({
  ...systemClock,
  setTimer: (delayMs, fire) => systemClock.setTimer(isChosen(delayMs) ? delayMs / 20 : delayMs, fire),
});
const numbered = (from: number, count: number, more = {}) =>
  Array.from({ length: count }, (_, at) =>
    sinkMessage(String(from + at), { topic: 'plant', source: `sensors/${(from + at) % 7}`, ...more }),
  );

if (!hasKafkaMock) skipAloud('Kafka as a target', 'python3-confluent-kafka is not installed');
(hasKafkaMock ? describe : describe.skip)('Kafka as a target', () => {
  let kafka: KafkaMock;
  let addresses: { host: string; port: number }[];
  const sinks: KafkaSink[] = [];
  const sinkTo = (topics: string[] = [], clock: Clock = systemClock) => {
    const sink = new KafkaSink({ addresses, tls: undefined, user: undefined, topics }, { clock, dial: dialSocket });
    sinks.push(sink);
    return sink;
  };
  /** Returns the values by key, in order. */
  const valuesOf = async (topic: string, count: number) => {
    const records = await kafka.read(topic, count);
    const values = new Map<string, number[]>();
    for (const { key, value } of records) values.set(key, [...(values.get(key) ?? []), Number(value)]);
    return [...values].sort(([a], [b]) => (a < b ? -1 : 1));
  };
  const expected = (count: number) =>
    Array.from({ length: 7 }, (_, key) => [
      `sensors/${key}`,
      Array.from({ length: count }, (_, n) => n).filter((n) => n % 7 === key),
    ]);

  beforeAll(async () => {
    kafka = new KafkaMock();
    addresses = await kafka.addresses();
  });
  afterAll(async () => {
    await Promise.all(sinks.map((sink) => sink.close()));
    kafka?.stop();
  });

  it('gets the time of the origin as a header, and none of the three properties of bridges', async () => {
    await kafka.do('create sites 1');
    const names = ['bridge-path', 'bridge-check', 'bridge-origin', 'bridge-other', 'published-at'];
    const properties = { userProperties: names.map((name) => [name, '1']) };
    await write(sinkTo(['sites']), [sinkMessage('1', { topic: 'sites', properties, originAtMs: 5000 })]);
    expect(await kafka.read('sites', 1)).toMatchObject([
      {
        time: Date.UTC(2026, 0, 2, 3, 4, 5, 678),
        headers: [
          ['bridge-other', '1'],
          ['published-at', '1'],
          ['mqtt-topic', 'sensors/hall/climate'],
          ['mqtt-time', '1970-01-01T00:00:05.000Z'],
          ['idempotency-key', 'history-7'],
        ],
      },
    ]);
  });

  it('gets each message as a record of its topic', async () => {
    await kafka.do('create plain 12');
    const sink = sinkTo(['plain']);
    expect(await sink.check()).toEqual(['connected to Kafka', 'plain has 12 partitions']);
    const properties = {
      contentType: 'text/plain',
      userProperties: [
        ['a', '1'],
        ['a', '2'],
        ['mqtt-topic', 'false'],
        ['mqtt-retain', 'true'],
      ],
    };
    const bytes = Buffer.from([0, 0xff, 0x80, 10]);
    await write(sink, [
      sinkMessage(bytes, { topic: 'plain', properties }),
      sinkMessage('', { topic: 'plain', retain: true }),
      sinkMessage('', { topic: 'plain' }),
    ]);
    const common = { partition: partitionOf(Buffer.from('sensors/hall/climate'), 12), key: 'sensors/hall/climate' };
    const time = Date.UTC(2026, 0, 2, 3, 4, 5, 678);
    const last = [
      ['mqtt-topic', 'sensors/hall/climate'],
      ['mqtt-time', '2026-01-02T03:04:05.678Z'],
      ['idempotency-key', 'history-7'],
    ];
    expect(await kafka.read('plain', 3)).toEqual([
      {
        ...common,
        time,
        value: bytes.toString('latin1'),
        headers: [...properties.userProperties, ['content-type', 'text/plain'], ['mqtt-retain', 'false'], ...last],
      },
      { ...common, time, value: null, headers: [['mqtt-retain', 'true'], ...last] },
      { ...common, time, value: '', headers: last },
    ]);
  });

  it('gets all messages of a topic in order during leader changes', async () => {
    await kafka.do('create plant 5');
    const sink = sinkTo();
    const writeAll = async (batch: ReturnType<typeof numbered>) => {
      const { deferred } = await attempt(sink, batch);
      const again = batch.filter((_, index) => deferred.some(([at]) => at === index));
      if (again.length > 0) await writeAll(again);
    };
    await writeAll(numbered(0, 100));
    await kafka.do('fail 0 6 7 19'); // each of the three brokers fails once
    await writeAll(numbered(100, 100));
    await kafka.do('down 1');
    for (const partition of [0, 1, 2, 3, 4]) await kafka.do(`lead plant ${partition} 2`);
    await writeAll(numbered(200, 100));
    await kafka.do('up 1');
    expect(await valuesOf('plant', 300)).toEqual(expected(300));
  });

  it('gets unacknowledged messages again in the next session', async () => {
    await kafka.do('create late 1');
    let isHung = false;
    const clock = speedingUp(() => isHung);
    const sink = sinkTo(['late'], clock);
    await sink.check();
    kafka.hang();
    isHung = true;
    const batch = [sinkMessage('x', { topic: 'late' })];
    await expect(write(sink, batch)).rejects.toThrow('the Kafka broker did not respond within 30 s');
    kafka.resume();
    await write(sinkTo(), batch);
    expect((await kafka.read('late', 1)).length).toBeGreaterThan(0);
  });

  it('rejects one message without affecting the others', async () => {
    await kafka.do('create small 1');
    const sink = sinkTo(['small']);
    const batch = numbered(0, 8, { topic: 'small' });
    batch.push(sinkMessage('x', { topic: 'no/topic' }));
    await kafka.do('fail 0 10 10 10 10'); // the whole batch, the first half, its half, and the first message
    expect(await write(sink, batch)).toEqual(
      new Map([
        [0, expect.stringContaining('max.message.bytes')],
        [8, expect.stringContaining('no/topic is not a valid Kafka topic name')],
      ]),
    );
    expect((await kafka.read('small', 7)).map(({ value }) => value)).toEqual(['1', '2', '3', '4', '5', '6', '7']);
  });

  it('defers messages for a missing configured topic, and rejects those for other missing topics', async () => {
    await kafka.do('create missing 1');
    await kafka.do('break missing 3');
    const fastClock = speedingUp((delayMs) => delayMs <= 1000); // the pauses between retries
    const batch = [sinkMessage('x', { topic: 'missing' })];
    expect(await write(sinkTo([], fastClock), batch)).toEqual(
      new Map([[0, expect.stringContaining('the Kafka topic missing')]]),
    );
    await expect(write(sinkTo(['missing'], fastClock), batch)).rejects.toThrow('deferred: the Kafka topic missing');
    await expect(sinkTo(['missing'], fastClock).check()).rejects.toThrow(
      'the Kafka topic missing is unknown: create it',
    );
  });
});

describe('a scripted Kafka broker', () => {
  const clock = new ManualClock();
  let server: Server;
  let onRequest: (socket: Socket, request: Buffer) => void;
  const sinkTo = (more = {}) => {
    const { port } = server.address() as { port: number };
    const addresses = [{ host: '127.0.0.1', port }];
    return new KafkaSink(
      { addresses, tls: undefined, user: undefined, topics: [], ...more },
      { clock, dial: dialSocket },
    );
  };
  const sockets = new Set<Socket>();

  beforeAll(async () => {
    server = createServer((socket) => {
      sockets.add(socket);
      socket.on('data', (request) => onRequest(socket, request));
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  });
  afterAll(async () => {
    for (const socket of sockets) socket.destroy();
    await new Promise((resolve) => server.close(resolve));
  });

  it.each([
    ['closes the connection', (socket: Socket) => socket.destroy()],
    ['speaks TLS', (socket: Socket) => socket.write(Buffer.from([0x15, 3, 3, 0, 2, 2, 70]))],
    ['answers too little', (socket: Socket) => socket.write(Buffer.from([0, 0, 0, 5, 0, 0, 0, 0, 0]))],
  ])('%s', async (_, act) => {
    onRequest = act;
    await expect(sinkTo({ topics: ['a'] }).check()).rejects.toMatchObject({
      code: 'UNREACHED',
      message: expect.stringContaining('it may require TLS (a kafkas:// URL) or authentication'),
    });
  });

  it('gets the next request only after it has responded', async () => {
    const requests: string[] = [];
    onRequest = (socket, request) => {
      const name = request.subarray(24).toString();
      requests.push(name);
      if (name === 'a') setImmediate(() => socket.write(Buffer.from([0, 0, 0, 10, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0])));
      else socket.write(Buffer.from([0, 0, 0, 10, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0]));
    };
    const { port } = server.address() as { port: number };
    const kafka = new KafkaConnection(await dialSocket({ host: '127.0.0.1', port }, undefined), clock);
    const answers = await Promise.all(['a', 'b'].map((name) => kafka.request(saslHandshakeRequest(name))));
    expect([requests, answers]).toEqual([
      ['a', 'b'],
      [{ errorCode: 1 }, { errorCode: 2 }],
    ]);
    kafka.close('enough');
  });

  it('times out', async () => {
    const asked = new Promise<void>((resolve) => {
      onRequest = () => resolve();
    });
    const checked = sinkTo({ topics: ['a'] }).check();
    checked.catch(() => {});
    await asked;
    clock.advance('10s');
    await expect(checked).rejects.toThrow('did not respond within 10 s');
  });

  it.each([
    ['PLAIN only', ['PLAIN'], ['SCRAM-SHA-512', 'SCRAM-SHA-256', 'PLAIN', '\0ann\0secret']],
    [
      'a proof of the password too, so it does not get the password',
      ['SCRAM-SHA-256', 'PLAIN'],
      ['SCRAM-SHA-512', 'SCRAM-SHA-256', expect.stringMatching(/^n,,n=ann,r=/)],
    ],
  ])('offers %s, and rejects the credentials', async (_what, offered, said) => {
    const heard: string[] = [];
    const answer = (socket: Socket, ...parts: (number[] | string)[]) => {
      const body = Buffer.concat([Buffer.alloc(4), ...parts.map((part) => Buffer.from(part as string))]);
      socket.write(Buffer.concat([Buffer.from([0, 0, 0, body.length]), body]));
    };
    onRequest = (socket, request) => {
      const isHandshake = request.readUInt16BE(4) === 17;
      const words = request.subarray(isHandshake ? 24 : 26).toString(); // after the batch header and the record length
      heard.push(words);
      if (isHandshake) answer(socket, [0, offered.includes(words) ? 0 : 33], [0, 0, 0, 0]);
      else answer(socket, [0, 58, 0, 3], 'bad', [0, 0, 0, 0]);
    };
    const user = { name: 'ann', password: 'secret' };
    await expect(sinkTo({ topics: ['a'], user }).check()).rejects.toMatchObject({
      code: 'REFUSED',
      message: 'Kafka authentication failed: bad',
    });
    expect(heard).toEqual(said);
  });
});

it('computes the SCRAM proof of the example in RFC 7677', async () => {
  const nonce = 'rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0';
  const first = 'n=user,r=rOprNGfwEbeRWgbNEkqO';
  const challenge = `r=${nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096`;
  expect(await scramFinalMessage({ first, challenge, password: 'pencil' }, 'sha256')).toEqual({
    finalMessage: `c=biws,r=${nonce},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=`,
    serverProof: '6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=',
  });
});

it.each([
  [{ url: ['kafka://a', 'kafkas://b'] }, 'must use the same scheme'],
  [{ out: ['sensors/#'] }, 'write "sensors/# -> NAME"'],
  [{ out: [`sensors/+ -> plant/\${1}`] }, 'is not a valid Kafka topic name'],
])('invalid Kafka settings are rejected: %j', (settings, why) => {
  const right = { url: ['kafka://a', 'kafka://b:9093'], out: ['-debug/#', 'alarms', `sensors/+ -> \${1}`] };
  expect(() => checkSink(right)).not.toThrow();
  expect(() => checkSink({ ...right, ...settings })).toThrow(why);
});
