// Tests batching, limits, retries and timeouts on the proposal stream, against a server that the test controls.

import { credentials } from '@grpc/grpc-js';
import { afterEach, describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { connectMeta } from '../src/client/connect-meta.js';
import type { MetaClient } from '../src/client/meta-client-interface.js';
import { ProposalStream } from '../src/client/proposal-stream.js';
import { MetaError } from '../src/errors.js';
import {
  MetaProposalServiceClient,
  ReadConsistency,
  type SubmitResponse,
} from '../src/gen/robustmq/raft/v1/proposal.js';
import { MemoryStateAccess } from '../src/memory/memory-state-access.js';
import type { ProposalTarget } from '../src/service/proposal-handler-interface.js';
import type { CommandBody, CommandResult } from '../src/state/command.js';
import { encodeCommand } from '../src/state/command-codec.js';
import { keyFromText, singleKey } from '../src/state/key-range.js';
import { type ProposalServer, startProposalServer } from './proposal-server.js';

const PLAIN = { timeoutMs: 1000, read: ReadConsistency.UNSPECIFIED, keepAlive: '' };
const VALUE = Buffer.from('value');

const ALL = { revision: 0, limit: 0, returns: 'keys-and-values' } as const;

function put(key: string, value: Buffer = VALUE): Buffer {
  const operation = { op: 'put', key: keyFromText(key), value, lease: undefined, returns: 'nothing' } as const;
  return encoded({ kind: 'transact', when: [], then: [operation], otherwise: [] });
}

function encoded(body: CommandBody): Buffer {
  return encodeCommand({ timeMs: 0, identity: undefined, body });
}

interface Asked {
  readonly command: Buffer;
  readonly answer: (result: CommandResult | Error) => void;
}

/** The state, with writes controlled by the test. */
function submittingBy(access: MemoryStateAccess, submit: ProposalTarget['submit']): ProposalTarget {
  return {
    state: access.state,
    readBarrier: () => access.readBarrier(),
    proposeHere: submit,
    submit,
    keepLeaseAliveHere: (id) => access.keepLeaseAliveHere(id),
  };
}

/** Holds every proposal until the test answers it. */
class HeldTarget {
  readonly asked: Asked[] = [];
  readonly access = new MemoryStateAccess(new ManualClock());
  readonly target = submittingBy(this.access, (command) => this.#hold(command));
  #waiting: { count: number; resolve: () => void } | undefined;

  async hold(count: number): Promise<void> {
    if (this.asked.length >= count) return;
    await new Promise<void>((resolve) => {
      this.#waiting = { count, resolve };
    });
  }

  #hold(command: Buffer): Promise<CommandResult> {
    return new Promise((resolve, reject) => {
      this.asked.push({ command, answer: (result) => (result instanceof Error ? reject(result) : resolve(result)) });
      if (this.#waiting && this.asked.length >= this.#waiting.count) this.#waiting.resolve();
    });
  }
}

const DONE: CommandResult = { kind: 'transacted', branch: 'then', revision: 7, answers: [] };

describe('a stream of proposals', () => {
  const closing: (() => unknown)[] = [];
  afterEach(async () => {
    for (const close of closing.splice(0).reverse()) await close();
  });

  async function serve(...given: Parameters<typeof startProposalServer>): Promise<ProposalServer> {
    const server = await startProposalServer(...given);
    closing.push(() => server.stop());
    return server;
  }

  function solo(): MemoryStateAccess {
    const access = new MemoryStateAccess(new ManualClock());
    closing.push(() => access.close());
    return access;
  }

  function connect(servers: readonly ProposalServer[]): MetaClient {
    const client = connectMeta({ endpoints: servers.map(({ address }) => address), requestTimeoutMs: 20_000 });
    closing.push(() => client.close());
    return client;
  }

  function open(server: ProposalServer, { clock = new ManualClock(), group = 1, queuedMax = 10 } = {}) {
    const stub = new MetaProposalServiceClient(server.address, credentials.createInsecure());
    let told: (error: MetaError) => void = () => {};
    const ended = new Promise<MetaError>((resolve) => {
      told = resolve;
    });
    const init = { address: server.address, group, mayForward: true, queuedMax, clock, ended: told } as const;
    const stream = new ProposalStream({ ...init, open: () => stub.submit() });
    closing.push(() => {
      stream.close(new MetaError('CLOSED', 'The test is over.'));
      stub.close();
    });
    return { stream, clock, ended };
  }

  it.each([
    ['unknown', 'unknown'],
    ['never', 'elsewhere'],
  ] as const)('reports the outcome %s of a closing node as %s', async (next, reported) => {
    const closed = new MetaError('CLOSED', 'The node is closing.', { next });
    const { stream } = open(await serve(submittingBy(solo(), () => Promise.reject(closed))));
    await expect(stream.submit(put('a'), { timeoutMs: 1000 })).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      next: reported,
    });
  });

  it('batches proposals into one message, and matches responses in any order', async () => {
    const held = new HeldTarget();
    const server = await serve(held.target);
    const { stream } = open(server);
    const results = [1, 2, 3].map((i) => stream.submit(put(`k${i}`), { timeoutMs: 1000 }));
    await held.hold(3);
    expect(server.batches).toEqual([3]);
    expect(held.asked.map(({ command }) => command.includes('k2'))).toEqual([false, true, false]);
    held.asked[2]?.answer({ ...DONE, revision: 3 });
    held.asked[0]?.answer(new MetaError('NOT_LEADER', 'Somebody else does.'));
    held.asked[1]?.answer({ kind: 'rejected', code: 'COMPACTED', message: 'gone' });
    await expect(results[0]).rejects.toMatchObject({ code: 'NOT_LEADER', next: 'elsewhere' });
    expect(await results[1]).toEqual({ kind: 'rejected', code: 'COMPACTED', message: 'gone' });
    expect(await results[2]).toEqual({ ...DONE, revision: 3 });
  });

  it('honors the window in count and bytes, continues as responses arrive, and rejects overflow', async () => {
    const held = new HeldTarget();
    const server = await serve(held.target, { proposalsMax: 2, bytesMax: 2000 });
    const { stream, clock } = open(server, { queuedMax: 3 });
    const first = stream.submit(put('a'), { timeoutMs: 1000 });
    await held.hold(1);
    const others = ['b', 'c', 'd'].map((key) => stream.submit(put(key, Buffer.alloc(1500)), { timeoutMs: 1000 }));
    await expect(stream.submit(put('e'), { timeoutMs: 1000 })).rejects.toMatchObject({ code: 'OVERLOADED' });
    await held.hold(2);
    expect([stream.inFlight, stream.queued]).toEqual([2, 2]);
    held.asked[0]?.answer(DONE);
    await first;
    await clock.advanceAndSettle(0);
    expect([stream.inFlight, stream.queued]).toEqual([1, 2]); // another 1,500 bytes do not fit
    held.asked[1]?.answer(DONE);
    await held.hold(3);
    held.asked[2]?.answer(DONE);
    await held.hold(4);
    held.asked[3]?.answer(DONE);
    expect(await Promise.all(others)).toEqual([DONE, DONE, DONE]);
    expect(server.batches).toEqual([1, 1, 1, 1]);
  });

  it('individually rejects proposals beyond the window, and forbidden commands', async () => {
    const held = new HeldTarget();
    const server = await serve(held.target, { proposalsMax: 2, bytesMax: 10_000_000 });
    const stub = new MetaProposalServiceClient(server.address, credentials.createInsecure());
    closing.push(() => stub.close());
    const call = stub.submit();
    closing.push(() => call.cancel());
    call.on('error', () => {});
    const answers = new Map<number, string>();
    const got = new Promise<void>((resolve) => {
      call.on('data', (response: SubmitResponse) => {
        for (const { id, outcome } of response.answers)
          answers.set(id, outcome?.$case === 'refusal' ? outcome.value.code : 'result');
        if (answers.size === 5) resolve();
      });
    });
    const commands = [
      Buffer.from('garbage'),
      encoded({ kind: 'expire-lease', id: '1', grantIndex: 1 }),
      put('big', Buffer.alloc(2_000_000)),
      put('a'),
      put('b'),
      put('c'),
    ];
    const proposals = commands.map((command, id) => ({ id, command, ...PLAIN }));
    call.write({ group: 1, here: false, proposals });
    call.write({ group: 9, here: false, proposals: [{ id: 6, command: put('d'), ...PLAIN }] });
    await got;
    expect(server.measure).toMatchObject({ streams: 1, waiting: 2, refused: 1 });
    expect([...answers].sort()).toEqual([
      [0, 'INVALID'],
      [1, 'INVALID'],
      [2, 'TOO_LARGE'],
      [5, 'OVERLOADED'],
      [6, 'NOT_SUPPORTED'],
    ]);
  });

  it('times out a proposal, and reports whether it was sent', async () => {
    const held = new HeldTarget();
    const server = await serve(held.target, { proposalsMax: 1, bytesMax: 1000 });
    const { stream, clock } = open(server);
    const sent = stream.submit(put('a'), { timeoutMs: 400 });
    await held.hold(1);
    const queued = stream.submit(put('b'), { timeoutMs: 300 });
    const patient = stream.submit(put('c'), { timeoutMs: 10_000 });
    const abort = new AbortController();
    const aborted = stream.submit(put('d'), { timeoutMs: 10_000, signal: abort.signal });
    abort.abort(new Error('enough'));
    await expect(aborted).rejects.toThrow('enough');
    expect(clock.nextDueMs).toBe(300); // nothing wakes the process before the first deadline
    const told: string[] = [];
    void queued.catch(() => told.push('queued'));
    await clock.advanceAndSettle(250);
    expect(told).toEqual([]);
    clock.advance(100);
    await expect(queued).rejects.toMatchObject({ code: 'DEADLINE', next: 'later' });
    clock.advance(100);
    await expect(sent).rejects.toMatchObject({ code: 'DEADLINE', next: 'unknown' });
    expect(stream.inFlight).toBe(1); // the response frees its slot in the window
    held.asked[0]?.answer(DONE);
    await held.hold(2);
    expect(held.asked[1]?.command.includes('c')).toBe(true);
    held.asked[1]?.answer(DONE);
    expect(await patient).toEqual(DONE);
    expect(clock.nextDueMs).toBe(10_000);
    clock.advance(10_000);
    expect(clock.pendingTimers).toBe(0);
  });

  it('distinguishes unsent proposals from unknown outcomes when it ends', async () => {
    const held = new HeldTarget();
    const server = await serve(held.target, { proposalsMax: 1, bytesMax: 1000 });
    const { stream, clock, ended } = open(server);
    const sent = stream.submit(put('a'), { timeoutMs: 1000 });
    await held.hold(1);
    const queued = stream.submit(put('b'), { timeoutMs: 1000 });
    server.stop();
    await expect(sent).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN', next: 'unknown' });
    await expect(queued).rejects.toMatchObject({ code: 'UNAVAILABLE', next: 'later' });
    await ended;
    await expect(stream.submit(put('c'), { timeoutMs: 1 })).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    expect(clock.pendingTimers).toBe(0);
  });

  it('applies a write once if its stream broke after it was applied, on whichever stream it is retried', async () => {
    const access = solo();
    const applied: string[] = [];
    const deaf = await serve(
      submittingBy(access, async (command) => {
        const result = await access.submit(command);
        if (!command.includes('once')) return result; // the registration
        applied.push('once');
        deaf.stop();
        return new Promise(() => {});
      }),
    );
    const other = await serve(access);
    const client = connect([deaf, other]);
    const { revision } = await client.put('once', VALUE);
    expect(applied).toEqual(['once']);
    expect(access.state.versions.current(keyFromText('once'))).toMatchObject({ version: 1, modRevision: revision });
    expect(access.state.versions.revision).toBe(revision);
  });

  it('follows leader hints, and leaves a former leader', async () => {
    const access = solo();
    const stepsDown = { in: 3 };
    const first = await serve(
      submittingBy(access, (command) =>
        stepsDown.in-- > 0 ? access.submit(command) : Promise.reject(new MetaError('NOT_LEADER', 'Not any more.')),
      ),
    );
    const second = await serve(access);
    const client = connect([first, second]);
    await client.put('a', VALUE); // after the registration
    expect([first.batches.length, second.batches.length]).toEqual([2, 0]);
    first.leader = second.address;
    await client.put('b', VALUE);
    await client.put('c', VALUE);
    expect([first.batches.length, second.batches.length]).toEqual([3, 1]);
    second.leader = first.address;
    await client.put('d', VALUE);
    await client.put('e', VALUE); // rejected by the first, accepted by the second
    expect([first.batches.length, second.batches.length]).toEqual([4, 3]);
    expect(access.state.versions.liveKeys).toBe(5);
  });

  it('renews a lease even if the window is full, and rejects a missing lease', async () => {
    const held = new HeldTarget();
    const server = await serve(held.target, { proposalsMax: 1, bytesMax: 1000 });
    const { stream } = open(server, { queuedMax: 1 });
    const body = { kind: 'grant-lease', id: '7', ttlMs: 5000 } as const;
    await held.access.propose({ body });
    const writes = [stream.submit(put('a'), { timeoutMs: 1000 })];
    await held.hold(1);
    writes.push(stream.submit(put('b'), { timeoutMs: 1000 }));
    const keep = (keepAlive: string) => stream.submit(Buffer.alloc(0), { timeoutMs: 1000, keepAlive });
    expect(await keep('7')).toMatchObject({ kind: 'lease-granted', id: '7', ttlMs: 5000 });
    await expect(keep('8')).rejects.toMatchObject({ code: 'LEASE_NOT_FOUND' });
    expect(held.asked.length).toBe(1); // the second write waits
    held.asked[0]?.answer(DONE);
    await held.hold(2);
    held.asked[1]?.answer(DONE);
    expect(await Promise.all(writes)).toEqual([DONE, DONE]);
  });

  it('rejects an empty command as invalid, which signals missing keep-alive support', async () => {
    const { stream } = open(await serve(new HeldTarget().target));
    await expect(stream.submit(Buffer.alloc(0), { timeoutMs: 1000 })).rejects.toMatchObject({ code: 'INVALID' });
  });

  it('serves the reads of one message after a single barrier that started after they arrived', async () => {
    const access = solo();
    const barriers: (() => void)[] = [];
    const server = await serve({
      ...submittingBy(access, (command) => access.submit(command)),
      readBarrier: () => new Promise((resolve) => barriers.push(resolve)),
    });
    const { stream } = open(server);
    const write = { timeoutMs: 1000 };
    await stream.submit(put('a', Buffer.alloc(200_000, 'a')), write);
    const read = (key: string) => ({ op: 'range', range: singleKey(keyFromText(key)), ...ALL }) as const;
    const reading = (key: string) => encoded({ kind: 'transact', when: [], then: [read(key)], otherwise: [] });
    const reads = ['a', 'b', 'a', 'a'].map((key) =>
      stream.submit(reading(key), { timeoutMs: 1000, read: 'linearizable' }),
    );
    expect(await stream.submit(reading('b'), { timeoutMs: 1000, read: 'serializable' })).toMatchObject({ revision: 2 });
    expect(barriers.length).toBe(1);
    await stream.submit(put('b'), write); // before the response, so it is visible
    barriers[0]?.();
    const found = (await Promise.all(reads)).flatMap((result) => (result.kind === 'transacted' ? result.answers : []));
    expect(found.map((answer) => (answer.op === 'range' ? answer.kvs[0]?.value.length : undefined))).toEqual([
      200_000,
      VALUE.length,
      200_000,
      200_000,
    ]);
    await expect(stream.submit(put('c'), { timeoutMs: 1000, read: 'linearizable' })).rejects.toMatchObject({
      code: 'INVALID',
    });
  });

  it('ends when the client closes', async () => {
    const held = new HeldTarget();
    const server = await serve(held.target);
    const client = connect([server]);
    const waiting = client.put('a', VALUE);
    await held.hold(1);
    held.asked[0]?.answer(DONE); // the client's registration
    await held.hold(2);
    await client.close();
    await expect(waiting).rejects.toMatchObject({ code: 'CLOSED', next: 'unknown' });
    await expect(client.put('b', VALUE)).rejects.toMatchObject({ code: 'CLOSED', next: 'never' });
  });
});
