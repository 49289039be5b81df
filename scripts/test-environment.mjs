// Jest's Node environment, for a pool of workers that run the tests of several packages, some of them in batches.
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { runInContext } from 'node:vm';
import { TestEnvironment } from 'jest-environment-node';
import { measureCost } from './test-costs.mjs';

/**
 * Reading a property of a test's global object goes through an interceptor, and reading a constant does not. Jest's own
 * `sandboxInjectedGlobals` does this only for CommonJS.
 */
const BUILT_INS = `Array, ArrayBuffer, BigInt, Boolean, Buffer, DataView, Error, Float64Array, Int32Array, JSON, Map, Math,
  Number, Object, Promise, Reflect, Set, String, Symbol, Uint8Array, Uint32Array`;

/** How long a TestClient waits for a packet, in real time. */
const PACKET_TIMEOUT_MS = 30_000;

const root = join(dirname(fileURLToPath(import.meta.url)), '..');

export default class Environment extends TestEnvironment {
  #recordCost;
  #runnerState;
  #timers = new Set();

  constructor(config, context) {
    super(config, context);
    const path = relative(root, context.testPath);
    process.chdir(join(root, context.docblockPragmas.package ?? join(...path.split(sep, 2))));
    this.#recordCost = measureCost(path);
  }

  async setup() {
    await super.setup();
    runInContext(`const { ${BUILT_INS} } = globalThis;`, this.getVmContext());
    this.global[Symbol.for('robustmq.overwritesReleasedMemory')] = true;
    this.global[Symbol.for('robustmq.startTestTimeout')] = (expire) => this.#startTimeout(expire);
    this.global[Symbol.for('robustmq.describeFile')] = (name, load, jest) => this.#describeFile(name, load, jest);
  }

  handleTestEvent({ name }, state) {
    this.#runnerState = state;
    if (name !== 'test_done' && name !== 'run_finish') return;
    // A wait that a test has abandoned must not fail a later test.
    for (const timer of this.#timers) clearTimeout(timer);
    this.#timers.clear();
  }

  async teardown() {
    await super.teardown();
    this.#recordCost();
  }

  #startTimeout(expire) {
    const timer = setTimeout(expire, PACKET_TIMEOUT_MS).unref();
    this.#timers.add(timer);
    return () => clearTimeout(timer);
  }

  /** Defines the tests and hooks of a file of a batch in a block of their own. */
  async #describeFile(name, load, jest) {
    const { describe, it, beforeAll, afterAll } = this.global;
    const state = this.#runnerState;
    const outer = state.currentDescribeBlock;
    describe(name, () => {});
    // `describe` takes no asynchronous function, so its block is reopened while the file loads.
    state.currentDescribeBlock = outer.children.at(-1);
    let recordCost;
    beforeAll(() => {
      recordCost = measureCost(name);
    });
    await load().catch((error) => it('loads', () => Promise.reject(error)));
    afterAll(() => {
      jest.restoreAllMocks();
      recordCost();
    });
    state.currentDescribeBlock = outer;
  }
}
