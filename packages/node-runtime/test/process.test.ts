import { afterEach, describe, expect, it } from '@jest/globals';
import { assert } from '@robustmq/stdx/assert';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { RuntimeError } from '../src/errors.js';
import { EXIT_CODES } from '../src/exit-codes.js';
import { checkFileDescriptors } from '../src/file-descriptor-check.js';
import { Health } from '../src/health.js';
import { createLogger } from '../src/logger.js';
import type { ProcessHost } from '../src/process-interface.js';
import { type Main, runMain } from '../src/run-main.js';
import type { StopSignal } from '../src/shutdown-signals.js';
import { StartupShutdownSequence } from '../src/startup-shutdown-sequence.js';

/** A fake process that records calls instead of exiting. */
class WatchedHost implements ProcessHost {
  readonly variables: NodeJS.ProcessEnv;
  readonly errors: string[] = [];
  readonly exits: number[] = [];
  readonly #listeners = new Map<StopSignal, Set<() => void>>();
  #fault: ((fault: unknown) => void) | undefined;
  alive = 0;

  constructor(variables: NodeJS.ProcessEnv = {}) {
    this.variables = variables;
  }

  on(signal: StopSignal, listener: () => void) {
    const listeners = this.#listeners.get(signal) ?? new Set();
    this.#listeners.set(signal, listeners.add(listener));
  }

  off(signal: StopSignal, listener: () => void) {
    this.#listeners.get(signal)?.delete(listener);
  }

  onFault(listener: (fault: unknown) => void) {
    this.#fault = listener;
  }

  stayAlive() {
    this.alive++;
    return () => {
      this.alive--;
    };
  }

  writeError(text: string) {
    this.errors.push(text);
  }

  exit(code: number) {
    this.exits.push(code);
  }

  signal(signal: StopSignal) {
    for (const listener of this.#listeners.get(signal) ?? []) listener();
  }

  fault(fault: unknown) {
    assert(this.#fault, 'faults are listened to');
    this.#fault(fault);
  }
}

function run(main: Main, variables?: NodeJS.ProcessEnv) {
  const host = new WatchedHost(variables);
  const clock = new ManualClock();
  const ended = runMain(main, { program: 'robust-server', host, clock });
  return { host, clock, ended };
}

const portInUse = () => new RuntimeError('PORT_IN_USE', 'cannot listen on 127.0.0.1:1: the port is in use. Stop it');

describe('runMain', () => {
  it('exits with 0 or the code that main returns, and prints nothing', async () => {
    const quiet = run(async () => {});
    await quiet.ended;
    expect([quiet.host.exits, quiet.host.errors, quiet.host.alive]).toEqual([[0], [], 0]);
    const other = run(async () => EXIT_CODES.unavailable);
    await other.ended;
    expect(other.host.exits).toEqual([69]);
  });

  it.each([
    ['a wrong command line', new RuntimeError('USAGE', 'wrong flag'), 64, ['robust-server: wrong flag']],
    ['a port in use', portInUse(), 69, ['robust-server: cannot listen on 127.0.0.1:1: the port is in use. Stop it']],
    [
      'a failed step',
      new RuntimeError('START_FAILED', 'the gRPC did not start: the port is in use', { cause: portInUse() }),
      69,
      ['robust-server: the gRPC did not start: the port is in use'],
    ],
    [
      'a wrong configuration',
      new RuntimeError('CONFIG_INVALID', '2 settings are wrong:\n  a\n  b'),
      78,
      ['robust-server: 2 settings are wrong:', '  a', '  b'],
    ],
    [
      'a fault of the program',
      new TypeError('x is not a function'),
      70,
      [
        'robust-server: x is not a function',
        '  This is a bug. Please report it, and include the output of a run with ROBUSTMQ_DEBUG=1.',
      ],
    ],
    [
      'an error of the system',
      Object.assign(new TypeError('read EIO'), { syscall: 'read' }),
      1,
      ['robust-server: read EIO'],
    ],
  ])('exits on %s', async (_what, error, code, lines) => {
    const { host, ended } = run(() => Promise.reject(error));
    await ended;
    expect(host.exits).toEqual([code]);
    expect(host.errors).toEqual([`${lines.join('\n')}\n`]);
  });

  it('a failure to close does not hide an earlier failure', async () => {
    const suppressed = Object.assign(new TypeError('suppressed'), {
      suppressed: portInUse(),
      error: new RuntimeError('CLOSE_FAILED', 'not everything closed cleanly'),
    });
    const { host, ended } = run(() => Promise.reject(suppressed));
    await ended;
    expect(host.exits).toEqual([69]);
    expect(host.errors[0]).toBe(
      'robust-server: cannot listen on 127.0.0.1:1: the port is in use. Stop it\n  and then: not everything closed cleanly\n',
    );
  });

  it('explains a missing native module anywhere in the cause chain', async () => {
    const dlopen = Object.assign(new TypeError('invalid ELF header'), { code: 'ERR_DLOPEN_FAILED' });
    const { host, ended } = run(() =>
      Promise.reject(new RuntimeError('START_FAILED', 'the metadata did not start', { cause: dlopen })),
    );
    await ended;
    expect(host.exits).toEqual([69]);
    expect(host.errors[0]).toMatch(/cannot be loaded on .*: invalid ELF header\. Use the package for this platform/);
  });

  it('prints stacks only when ROBUSTMQ_DEBUG asks for them', async () => {
    const plain = run(() => Promise.reject(portInUse()));
    const debug = run(() => Promise.reject(portInUse()), { ROBUSTMQ_DEBUG: '1' });
    await Promise.all([plain.ended, debug.ended]);
    expect(plain.host.errors[0]).not.toContain('process.test');
    expect(debug.host.errors[0]).toContain('process.test');
  });

  it.each(['SIGTERM', 'SIGINT'] as const)('shuts down gracefully on %s and exits with 0', async (signal) => {
    const closed: string[] = [];
    const { host, ended } = run(async (context) => {
      const reason = await context.shutdownRequested();
      closed.push(JSON.stringify(reason));
    });
    host.signal(signal);
    await ended;
    expect(closed).toEqual([`{"kind":"signal","signal":"${signal}"}`]);
    expect(host.exits).toEqual([0]);
  });

  it('exits immediately on a second signal, but not on a duplicate of the first', async () => {
    const { host, clock, ended } = run((context) =>
      context.shutdownRequested().then(() => new Promise<undefined>(() => {})),
    );
    host.signal('SIGINT');
    host.signal('SIGINT'); // the launcher forwards the terminal's signal
    clock.advance(300);
    host.signal('SIGINT');
    expect(host.exits).toEqual([]);
    clock.advance(200);
    host.signal('SIGINT');
    expect(host.exits).toEqual([130]);
    host.signal('SIGTERM');
    expect(host.exits).toEqual([130, 143]);
    void ended;
  });

  it('aborts a stalled shutdown, and names the component', async () => {
    const { host, clock } = run(async (context) => {
      context.adopt({ shutdownDeadlineMs: 5000, activity: () => 'closing the journal' });
      await context.shutdownRequested();
      await new Promise(() => {});
    });
    host.signal('SIGTERM');
    await clock.advanceAndSettle(4999);
    expect(host.exits).toEqual([]);
    await clock.advanceAndSettle(1);
    expect(host.exits).toEqual([1]);
    expect(host.errors[0]).toMatch(
      /^robust-server: shutdown did not finish within 5000 ms \(still closing the journal\): exiting/,
    );
  });

  it('reports a command that outlasts its interruption as interrupted, not as a failed shutdown', async () => {
    const { host, clock } = run(() => new Promise(() => {}));
    host.signal('SIGINT');
    await clock.advanceAndSettle(10_000);
    expect([host.exits, host.errors]).toEqual([[130], [expect.stringMatching(/interrupted; .* may be incomplete/)]]);
  });

  it('shuts down gracefully after a fatal component failure, and exits with its code', async () => {
    const order: string[] = [];
    const { host, ended } = run(async (context) => {
      context.fail(new RuntimeError('NODE_ID_TAKEN', 'node 1 is registered by another process'));
      context.fail(new TypeError('a consequence'));
      order.push((await context.shutdownRequested()).kind);
    });
    await ended;
    expect(order).toEqual(['failure']);
    expect([host.exits, host.errors]).toEqual([[69], ['robust-server: node 1 is registered by another process\n']]);
  });

  it('exits with 70 on an unhandled error, after flushing the log', async () => {
    const written: string[] = [];
    const destination = {
      isTerminal: false,
      write: (line: string) => written.push(line),
      flush: () => written.push('flushed'),
    };
    const log = createLogger({ log: { level: 'info', format: 'json' }, destination });
    const { host } = run(async (context) => {
      context.adopt({ log });
      await context.shutdownRequested();
    });
    await Promise.resolve();
    host.fault(new RangeError('surprise'));
    expect(host.exits).toEqual([70]);
    expect(host.errors[0]).toContain('exiting after an unhandled error: surprise');
    expect(JSON.parse(written[0] ?? '')).toMatchObject({
      level: 'error',
      err: { type: 'RangeError', message: 'surprise' },
    });
    expect(written[1]).toBe('flushed');
  });

  it.each(['SIGINT', 'SIGTERM'] as const)('a startup interrupted by %s exits with its code', async (signal) => {
    const { host, clock, ended } = run(async (context) => {
      const steps = new StartupShutdownSequence({
        deadlineMs: 1000,
        clock: new ManualClock(),
        signal: context.stopSignal,
      });
      await steps.step({ number: 2, name: 'meta' }, {}, () => new Promise(() => {}));
    });
    await clock.advanceAndSettle(10);
    host.signal(signal);
    await ended;
    expect(host.exits).toEqual([signal === 'SIGINT' ? 130 : 143]);
    expect(host.errors[0]).toContain('the meta did not start: shutdown was requested');
  });
});

/** Advances the clock exactly to the deadline of the meta step. */
async function givenUpAfter(
  ms: number,
  { steps, clock, outcome }: { steps: StartupShutdownSequence; clock: ManualClock; outcome: Promise<unknown> },
) {
  await clock.advanceAndSettle(ms - 1);
  expect(steps.activity).toBe('starting meta');
  await clock.advanceAndSettle(1);
  return outcome;
}

describe('StartupShutdownSequence', () => {
  const order: string[] = [];
  afterEach(() => {
    order.length = 0;
  });
  const part = (name: string, close: () => Promise<void> = async () => {}) => ({
    name,
    async [Symbol.asyncDispose]() {
      order.push(`-${name}`);
      await close();
    },
  });

  it('closes steps once in reverse order, despite failures', async () => {
    const steps = new StartupShutdownSequence({ deadlineMs: 1000, clock: new ManualClock() });
    await steps.step({ number: 1, name: 'one' }, {}, () => part('one'));
    await steps.step({ number: 2, name: 'two' }, {}, async () =>
      part('two', () => Promise.reject(new TypeError('stuck'))),
    );
    await steps.step({ number: 3, name: 'three' }, {}, () => part('three'));
    await steps.step({ number: 4, name: 'nothing to close' }, {}, () => 4);
    const broken = steps.step({ number: 5, name: 'five', notDone: 'five is missing' }, { hint: 'Try again' }, () => {
      throw portInUse();
    });
    await expect(broken).rejects.toMatchObject({
      code: 'START_FAILED',
      message: 'five is missing: cannot listen on 127.0.0.1:1: the port is in use. Stop it. Try again',
      cause: { code: 'PORT_IN_USE' },
    });
    await expect(steps[Symbol.asyncDispose]()).rejects.toMatchObject({
      code: 'CLOSE_FAILED',
      message: expect.stringContaining('two: stuck'),
    });
    await steps[Symbol.asyncDispose]();
    expect(order).toEqual(['-three', '-two', '-one']);
  });

  it('closes the steps after a mark, which can then be rerun, before it closes earlier steps', async () => {
    const steps = new StartupShutdownSequence({ deadlineMs: 1000, clock: new ManualClock() });
    await steps.step({ number: 1, name: 'one' }, {}, () => part('one'));
    const closeLater = steps.mark();
    await steps.step({ number: 2, name: 'two' }, {}, () => part('two'));
    await closeLater();
    let finish = () => {};
    const finished = new Promise<void>((resolve) => {
      finish = resolve;
    });
    await steps.step({ number: 2, name: 'two' }, {}, () => part('two again', () => finished));
    const closed = closeLater();
    const ended = steps[Symbol.asyncDispose]();
    await new Promise((resolve) => setImmediate(resolve));
    expect(order).toEqual(['-two', '-two again']);
    finish();
    await Promise.all([closed, ended]);
    expect(order).toEqual(['-two', '-two again', '-one']);
  });

  it('without a deadline, logs the hint of a late step, and abandons only a step that asks for it', async () => {
    const clock = new ManualClock();
    const warnings: unknown[] = [];
    const log = { ...nullLogger, warn: (text: unknown) => void warnings.push(text) };
    const steps = new StartupShutdownSequence({ deadlineMs: 1000, clock, log });
    steps.hasDeadline = false;
    const slow = () => new Promise((resolve) => clock.setTimer(1500, () => resolve('done')));
    const waiting = steps.step({ name: 'meta' }, { hint: 'Start the other nodes' }, slow);
    await clock.advanceAndSettle(1500);
    expect(await waiting).toBe('done');
    expect(warnings).toEqual(['this node keeps waiting: the meta did not start within 1000 ms. Start the other nodes']);
    const attempt = steps.step({ name: 'broker' }, { hasDeadline: true }, slow).catch((error: unknown) => error);
    await clock.advanceAndSettle(1500);
    expect(await attempt).toMatchObject({ code: 'START_DEADLINE' });
  });

  it('abandons a step at its deadline, reports what it waited for, and closes a late result', async () => {
    const clock = new ManualClock();
    const steps = new StartupShutdownSequence({ deadlineMs: 60_000, clock });
    let finish: (value: unknown) => void = () => {};
    let aborted: unknown;
    const step = steps.step(
      { number: 2, name: 'meta' },
      { deadlineMs: 5000, hint: 'Start the other nodes' },
      (signal, note) => {
        note('no answer from 10.0.0.2:1228');
        signal.addEventListener('abort', () => {
          aborted = signal.reason;
        });
        return new Promise((resolve) => {
          finish = resolve;
        });
      },
    );
    const outcome = step.catch((error: unknown) => error);
    expect(await givenUpAfter(5000, { steps, clock, outcome })).toMatchObject({
      code: 'START_DEADLINE',
      message: 'the meta did not start within 5000 ms (no answer from 10.0.0.2:1228). Start the other nodes',
    });
    expect(aborted).toBe(await outcome);
    finish(part('late'));
    await clock.advanceAndSettle(0);
    expect(order).toEqual(['-late']);
    expect(steps.activity).toBeUndefined();
    expect(clock.pendingTimers).toBe(0);
  });

  it('logs and reports what a slow step waits for, even if the step reports nothing', async () => {
    const clock = new ManualClock();
    const said: string[] = [];
    const log = { ...nullLogger, warn: (_fields: object | string, text?: string) => said.push(text ?? '') };
    const steps = new StartupShutdownSequence({ deadlineMs: 60_000, clock, log });
    let finish = () => {};
    const step = steps.step({ name: 'broker', waitsFor: 'waiting for storage' }, {}, async () => {
      await new Promise<void>((resolve) => {
        finish = resolve;
      });
    });
    steps.reportWait('a short wait');
    await clock.advanceAndSettle(1_000);
    steps.reportWait(undefined);
    await clock.advanceAndSettle(9_000);
    expect(steps.inWords).toBe('starting broker; waiting for storage');
    steps.reportWait('waiting for node 5');
    await clock.advanceAndSettle(2_000);
    expect(steps.inWords).toBe('starting broker; waiting for node 5');
    finish();
    await step;
    steps.reportWait('after the start');
    await clock.advanceAndSettle(60_000);
    expect(said).toEqual(
      ['storage', 'node 5'].map((what) => `startup step (broker) is still running: waiting for ${what}`),
    );
    expect(steps.waitingFor).toBeUndefined();
  });

  it('abandons a step only after a deadline without progress, and logs progress periodically', async () => {
    const clock = new ManualClock();
    const said: string[] = [];
    const log = { ...nullLogger, warn: (_fields: object | string, text?: string) => said.push(text ?? '') };
    const steps = new StartupShutdownSequence({ deadlineMs: 1000, clock, log });
    const health = new Health({ checks: ['metadata'], clock, starting: () => steps.inWords });
    const step = steps.step({ number: 2, name: 'meta' }, {}, () => new Promise(() => {})).catch((error) => error);
    for (let MB = 1; MB <= 100; MB++) {
      await clock.advanceAndSettle(999);
      steps.progress(`${MB} MB so far`);
    }
    expect(said).toEqual(
      [2, 13, 24, 35, 46, 57, 68, 79, 90].map((MB) => `startup step (meta) is still running: ${MB} MB so far`),
    );
    const checks = { metadata: { ok: false, reason: 'not started yet' } };
    const waitsFor = 'starting meta; 100 MB so far';
    expect(await health.report()).toEqual({ status: 'not ready', waitsFor, checks });
    expect(await givenUpAfter(1000, { steps, clock, outcome: step })).toMatchObject({
      code: 'START_DEADLINE',
      message: 'the meta did not start: no progress for 1000 ms (100 MB so far)',
    });
    steps.progress('of one that was given up');
    expect([steps.inWords, steps.waitingFor, clock.pendingTimers]).toEqual([undefined, undefined, 0]);
  });

  it('abandons a step when its signal aborts, and closes a late result', async () => {
    const steps = new StartupShutdownSequence({ deadlineMs: 1000, clock: new ManualClock() });
    const lost = new AbortController();
    let finish: (value: unknown) => void = () => {};
    const step = steps.step({ number: 1, name: 'one' }, { signal: lost.signal }, () => {
      return new Promise((resolve) => {
        finish = resolve;
      });
    });
    lost.abort(new Error('others have its place'));
    await expect(step).rejects.toThrow('the one did not start: others have its place');
    finish(part('late'));
    await new Promise((resolve) => setImmediate(resolve));
    expect(order).toEqual(['-late']);
    await expect(steps.step({ number: 2, name: 'two' }, { signal: lost.signal }, () => part('two'))).rejects.toThrow(
      'two',
    );
  });

  it('waits a limited time for an abandoned step, which may hold files', async () => {
    const clock = new ManualClock();
    const stop = new AbortController();
    const steps = new StartupShutdownSequence({ deadlineMs: 1000, clock, signal: stop.signal });
    let finish: (value: unknown) => void = () => {};
    const step = steps.step({ number: 2, name: 'meta' }, {}, () => new Promise((resolve) => (finish = resolve)));
    stop.abort();
    await expect(step).rejects.toMatchObject({ code: 'INTERRUPTED' });
    let closed = 0;
    const close = () => steps[Symbol.asyncDispose]().then(() => closed++);
    const first = close();
    await clock.advanceAndSettle(1);
    expect({ closed, activity: steps.activity }).toEqual({ closed: 0, activity: 'waiting for meta to finish' });
    await clock.advanceAndSettle(10_000);
    expect(closed).toBe(1);
    await first;
    const second = close();
    finish(part('late'));
    await second;
    expect(order).toEqual(['-late']);
  });

  it('logs each step with its duration, and skipped steps', async () => {
    const clock = new ManualClock();
    const lines: string[] = [];
    const destination = { isTerminal: false, write: (line: string) => lines.push(line), flush: () => {} };
    const log = createLogger({ log: { level: 'info', format: 'json' }, destination });
    const steps = new StartupShutdownSequence({ deadlineMs: 1000, clock, log });
    await steps.step({ number: 1, name: 'gRPC' }, {}, () => clock.advance(12));
    steps.skip({ number: 4, name: 'journal' }, 'storage.type is memory');
    expect(steps.elapsedMs).toBe(12);
    expect(lines.map((line) => JSON.parse(line))).toEqual([
      expect.objectContaining({ step: 1, stepName: 'gRPC', tookMs: 12, msg: 'startup step (gRPC) done in 12 ms' }),
      expect.objectContaining({
        step: 4,
        stepName: 'journal',
        msg: 'startup step (journal) skipped: storage.type is memory',
      }),
    ]);
  });
});

describe('createLogger', () => {
  const NASTY = 'a\nb\r\u001b[31mred\u0007\u009b2J\u2028\u007f"quoted" \\n \u202egnp.exe\u2066\u061c end';

  /** Returns the unescaped control characters in a line. */
  const rawControls = (line = '') =>
    [...line].filter((character) => /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/u.test(character));

  function lines(options: {
    isTerminal: boolean;
    format?: 'auto' | 'pretty' | 'json';
    noColor?: boolean;
    level?: 'info' | 'silent';
  }) {
    const written: string[] = [];
    const destination = {
      isTerminal: options.isTerminal,
      write: (line: string) => written.push(line),
      flush: () => {},
    };
    const log = createLogger({
      log: { level: options.level ?? 'info', format: options.format ?? 'auto' },
      noColor: options.noColor ?? false,
      destination,
      fields: { node: 1 },
    });
    return { log, written };
  }

  it('writes one escaped JSON object per line if the output is not a terminal', () => {
    const { log, written } = lines({ isTerminal: false });
    log.child({ client: NASTY }).warn({ topic: NASTY }, NASTY);
    log.debug('not at this level');
    expect(written).toHaveLength(1);
    expect(rawControls(written[0])).toEqual(['\n']);
    expect(JSON.parse(written[0] ?? '')).toMatchObject({
      level: 'warn',
      node: 1,
      client: NASTY,
      topic: NASTY,
      msg: NASTY,
    });
  });

  it('writes no duplicate keys, and preserves fields about another node', () => {
    const { log, written } = lines({ isTerminal: false });
    log.info({ node: 1, term: 3 }, 'this one');
    log.info({ node: 2 }, 'another one');
    expect(written.map((line) => line.match(/"node":/g)?.length)).toEqual([1, 1]);
    expect(JSON.parse(written[1] ?? '')).toMatchObject({ node: 1, otherNode: 2 });
  });

  it('shows unformatted lines only on a terminal', () => {
    const { log, written } = lines({ isTerminal: true });
    log.show?.(['ready', `  ${NASTY.slice(0, 1)}`]);
    expect(written).toEqual(['ready\n  a\n']);
    expect(lines({ isTerminal: false }).log.show).toBeUndefined();
    expect(lines({ isTerminal: true, format: 'json' }).log.show).toBeUndefined();
  });

  it('writes one line per message to a terminal, with control characters escaped', () => {
    const { log, written } = lines({ isTerminal: true, noColor: true });
    log.child({ client: NASTY }).warn({ topic: NASTY, list: [NASTY] }, NASTY);
    log.error({ err: new TypeError(NASTY) }, 'failed');
    expect(written).toHaveLength(2);
    expect(rawControls(written[0])).toEqual(['\n']);
    // An error spans several lines. They are indented, so that none can be mistaken for a log line.
    const [first, ...more] = (written[1] ?? '').trimEnd().split('\n');
    expect(first).toContain('ERROR');
    expect(more.every((line) => line.startsWith('    ') && rawControls(line).length === 0)).toBe(true);
    expect(written[0]).toContain('WARN');
    expect(written[0]).toContain('a\\nb\\r\\u001b[31mred\\u0007\\u009b2J\\u2028\\u007f"quoted"');
    expect(written[1]).toContain('TypeError');
  });

  it('truncates a long string and logs its length', () => {
    const { log, written } = lines({ isTerminal: false });
    const long = 'k'.repeat(60_000);
    log.warn({ clientId: long, list: [long], err: new TypeError(long), error: long }, `of ${long}`);
    log.info(long);
    for (const line of written) expect(line.length).toBeLessThan(20_000);
    expect(JSON.parse(written[0] ?? '').clientId).toBe(`${'k'.repeat(1000)}… (60000 characters)`);
  });

  it('uses colors only on a terminal that allows them', () => {
    const coloured = lines({ isTerminal: true });
    const plain = lines({ isTerminal: true, noColor: true });
    const piped = lines({ isTerminal: false, format: 'pretty' });
    const json = lines({ isTerminal: true, format: 'json' });
    const silent = lines({ isTerminal: true, level: 'silent' });
    for (const { log } of [coloured, plain, piped, json, silent]) log.info('hello');
    expect(coloured.written[0]).toContain('\u001b[');
    expect(plain.written[0]).not.toContain('\u001b[');
    expect(piped.written[0]).not.toContain('\u001b[');
    expect(piped.written[0]).toContain('INFO');
    expect(JSON.parse(json.written[0] ?? '')).toMatchObject({ msg: 'hello' });
    expect(silent.written).toEqual([]);
  });
});

describe('checkFileDescriptors', () => {
  it('accepts a sufficient limit, lowers a default, and rejects an explicit value', () => {
    expect(checkFileDescriptors({ maxConnections: 1000, isExplicit: true, limit: 4096 })).toEqual({
      kind: 'enough',
      maxConnections: 1000,
    });
    expect(checkFileDescriptors({ maxConnections: 100_000, isExplicit: false, limit: 4096 })).toMatchObject({
      kind: 'lowered',
      maxConnections: 3200,
      warning: expect.stringContaining('ulimit -n 100896'),
    });
    expect(() => checkFileDescriptors({ maxConnections: 100_000, isExplicit: true, limit: 4096 })).toThrow(
      /^too few file descriptors: the limit is 4096 and 100000 connections need 100896/,
    );
    expect(() => checkFileDescriptors({ maxConnections: 100_000, isExplicit: false, limit: 256 })).toThrow(
      /too few file descriptors/,
    );
  });

  it('adds up the limits of all listener processes', () => {
    const need = { isExplicit: true, listenerProcesses: 3, limit: 4096 };
    expect(checkFileDescriptors({ ...need, maxConnections: 9000 })).toEqual({ kind: 'enough', maxConnections: 9000 });
    expect(() => checkFileDescriptors({ ...need, maxConnections: 10_000 })).toThrow('10000 connections need 4231');
    const lowered = checkFileDescriptors({ ...need, maxConnections: 10_000, isExplicit: false });
    expect(lowered).toMatchObject({ kind: 'lowered', maxConnections: 9676 });
  });

  it('reads the limit from the system', () => {
    expect(checkFileDescriptors({ maxConnections: 1, isExplicit: false }).maxConnections).toBe(1);
  });
});
