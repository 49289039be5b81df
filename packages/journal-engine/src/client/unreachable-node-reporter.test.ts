import { beforeEach, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { JOURNAL_KEYS } from '../model/meta-records.js';
import { UnreachableNodeReporter } from './unreachable-node-reporter.js';

const REPORT = 'journal/unreached/3/c by node 1';

let clock: ManualClock;
/** The state of node 3. */
let state: 'answers' | 'is silent';
/** The state of the other two nodes. */
let others: 'answers' | 'is silent';
let questions: number;
/** The time until node 3 responds or the request times out. */
let answerMs: number;
let reported: () => Promise<string[]>;
let unreached: UnreachableNodeReporter;

beforeEach(() => {
  clock = new ManualClock();
  const meta = createMemoryMeta({ clock }).connect();
  [state, others, questions, answerMs] = ['is silent', 'answers', 0, 0];
  reported = async () =>
    (await meta.range({ prefix: JOURNAL_KEYS.unreached })).kvs.map(({ key, value }) => `${key} by node ${value}`);
  const ask = async (node: number) => {
    if (node !== 3) return node === 1 ? 'answers' : others;
    questions++;
    if (answerMs > 0) await pause(clock, answerMs);
    return state;
  };
  const ids = async () => [1, 2, 3];
  unreached = new UnreachableNodeReporter({ clock, logger: nullLogger, meta, client: 'c', nodeId: 1, ask, ids });
});

async function settle() {
  for (let turn = 0; turn < 10; turn++) await new Promise(setImmediate);
}

async function pass(ms: number) {
  for (let passed = 0; passed < ms; passed += 100) {
    clock.advance(100);
    await settle();
  }
}

it('reports an unresponsive node until it responds', async () => {
  unreached.check(3);
  await pass(3_000);
  expect(await reported()).toEqual([]);
  await pass(60_000);
  expect(await reported()).toEqual([REPORT]);
  state = 'answers';
  await pass(1_000);
  expect(await reported()).toEqual([]);
});

it('reports an unresponsive node within 6 s, regardless of the request timeout', async () => {
  answerMs = 2_000;
  unreached.check(3);
  await pass(6_000);
  expect(await reported()).toEqual([REPORT]);
});

it('reports nothing if it reaches only one node of three', async () => {
  others = 'is silent';
  unreached.check(3);
  await pass(10_000);
  expect(await reported()).toEqual([]);
  others = 'answers';
  await pass(1_000);
  expect(await reported()).toEqual([REPORT]);
});

it('probes a responsive node once', async () => {
  state = 'answers';
  unreached.check(3);
  await pass(10_000);
  expect([questions, await reported()]).toEqual([1, []]);
});

it('reports nothing because of a pause of this process', async () => {
  unreached.check(3);
  await settle();
  clock.advance(60_000);
  state = 'answers';
  await pass(5_000);
  expect(await reported()).toEqual([]);
});

it('withdraws its reports when the client closes', async () => {
  unreached.check(3);
  await pass(10_000);
  unreached.close();
  await pass(1_000);
  const before = questions;
  unreached.check(3);
  await pass(1_000);
  expect([await reported(), questions]).toEqual([[], before]);
});
