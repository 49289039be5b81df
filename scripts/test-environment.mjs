// Jest's Node environment, with fast access to the built-ins that hot loops use. Reading a property of a test's global
// object goes through an interceptor, and reading a constant does not. Jest's own `sandboxInjectedGlobals` does this
// only for CommonJS.
import { runInContext } from 'node:vm';
import { TestEnvironment } from 'jest-environment-node';
import { measureCost } from './test-costs.mjs';

const BUILT_INS = `Array, ArrayBuffer, BigInt, Boolean, Buffer, DataView, Error, Float64Array, Int32Array, JSON, Map, Math,
  Number, Object, Promise, Reflect, Set, String, Symbol, Uint8Array, Uint32Array`;

/** How long a TestClient waits for a packet, in real time. */
const PACKET_TIMEOUT_MS = 30_000;

export default class Environment extends TestEnvironment {
  #recordCost;
  #timers = new Set();

  constructor(config, context) {
    process.chdir(config.projectConfig.rootDir); // one Jest process runs the tests of several packages
    super(config, context);
    this.#recordCost = measureCost(context.testPath);
  }

  async setup() {
    await super.setup();
    runInContext(`const { ${BUILT_INS} } = globalThis;`, this.getVmContext());
    this.global[Symbol.for('robustmq.startTestTimeout')] = (expire) => {
      const timer = setTimeout(expire, PACKET_TIMEOUT_MS).unref();
      this.#timers.add(timer);
      return () => clearTimeout(timer);
    };
  }

  handleTestEvent({ name }) {
    if (name !== 'test_done' && name !== 'run_finish') return;
    // A wait that a test has abandoned must not fail a later test.
    for (const timer of this.#timers) clearTimeout(timer);
    this.#timers.clear();
  }

  async teardown() {
    await super.teardown();
    this.#recordCost();
  }
}
