// Measures the time from starting the server to its first CONNACK: with no data, and after kill -9 with a backlog.

import { Broker, type BrokerKind, builds } from './brokers.js';
import { LoadGenerator } from './load-generator.js';
import { elapsedMs, pinToClientCore, stop } from './processes.js';
import { createSession, publishAll, receiveQueued } from './raw-clients.js';
import { EARLIER, Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';

const PAYLOAD_BYTES = 4000;
const BACKLOG_MESSAGES = 5e9 / PAYLOAD_BYTES;
/** Published before each kill -9, so that every round interrupts a server that has written recently. */
const RECENT_MESSAGES = 5000;
/** The limit for writing or scanning the backlog. */
const SLOW_TIMEOUT_MS = 180_000;

const ROWS = {
  empty: { title: 'Empty data directory: first CONNACK, ms' },
  accepted: { title: 'After `kill -9` with 5 GB queued: first CONNACK, ms' },
  delivered: { title: 'After `kill -9` with 5 GB queued: a returning session has its messages, ms' },
};

export async function run(context: BenchContext): Promise<Report> {
  const { quick, rounds, earlier } = context;
  const generator = new LoadGenerator(context);
  const samples = new Samples(ROWS, rounds);
  const enqueue = ({ port, process }: Broker, count: number) => {
    const flags = `--prefix backlog --pubs 10 --size ${PAYLOAD_BYTES} --fill ${count}`;
    return generator.run(flags, { port, pids: [process.pid] }, SLOW_TIMEOUT_MS);
  };
  pinToClientCore();

  for (const [kind, round] of interleave(builds(earlier), rounds))
    await attempt(`${kind.name}, empty directory`, async () => {
      const startedAt = performance.now();
      const broker = await Broker.start(kind);
      samples.recorder(kind.name, round)('empty', performance.now() - startedAt);
      await broker.remove();
    });

  // Each round has a device of its own, with one message before the backlog and one after it.
  const crash = async (broker: Broker, nextRound: number) => {
    await enqueue(broker, RECENT_MESSAGES);
    await publishAll(broker.port, { count: 1, topic: () => `device/${nextRound}` });
    await stop(broker.process);
  };
  const fill = async (kind: BrokerKind) => {
    const broker = await Broker.start(kind);
    for (let round = 0; round < rounds; round++) await createSession(broker.port, `device${round}`, `device/${round}`);
    await publishAll(broker.port, { count: rounds, topic: (round) => `device/${round}` });
    await enqueue(broker, quick ? RECENT_MESSAGES : BACKLOG_MESSAGES);
    await crash(broker, 0);
    return { name: kind.name, broker };
  };
  const filled: Awaited<ReturnType<typeof fill>>[] = [];
  for (const kind of builds(earlier)) {
    const server = await attempt(`${kind.name}, backlog`, () => fill(kind), SLOW_TIMEOUT_MS);
    if (server !== undefined) filled.push(server);
  }

  const failed = new Set<Broker>();
  for (const [{ name, broker }, round] of interleave(filled, rounds)) {
    if (failed.has(broker)) continue;
    const restart = async () => {
      const record = samples.recorder(name, round);
      const acceptedMs = await elapsedMs(() => broker.restart());
      record('accepted', acceptedMs);
      // A build that scans the whole backlog takes over a minute, so the earlier build is measured only once.
      if (name !== EARLIER || round === rounds - 1)
        record('delivered', acceptedMs + (await receiveQueued(broker.port, `device${round}`, 2)));
      await crash(broker, round + 1);
      return true;
    };
    const succeeded = await attempt(`${name}, restart`, restart, SLOW_TIMEOUT_MS);
    if (!succeeded) failed.add(broker); // the next round's message was not published
  }
  return { markdown: samples.byRow(), comparison: samples.comparison() };
}
