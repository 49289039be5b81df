// Jest's Node environment with an ordinary global object. In the default one, every use of a global such as Math or
// Buffer goes through an interceptor and a proxy, which makes loops and `expect` several times slower.
import { AsyncLocalStorage } from 'node:async_hooks';
import crypto from 'node:crypto';
import { createRequire } from 'node:module';
import { promisify } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import vm from 'node:vm';

const inside = (require, name) => createRequire(require.resolve(name)); // pnpm hides transitive dependencies
const runner = inside(inside(inside(createRequire(import.meta.url), 'jest'), '@jest/core'), 'jest-runner');
const { TestEnvironment } = runner('jest-environment-node');

// Optimized code is discarded with the context of each test file, so Node 20 optimizes only what runs for long.
if (process.versions.node.startsWith('20.')) setFlagsFromString('--interrupt-budget=1000000');

// Before Node 24, an AsyncLocalStorage that has run slows down every promise of the worker until it is disabled.
const usedStorages = new Set();
const { run } = AsyncLocalStorage.prototype;
AsyncLocalStorage.prototype.run = function (...args) {
  usedStorages.add(this);
  return run.apply(this, args);
};

const { scrypt } = crypto;

/** Hashes each input once, in a test file that starts with the pragma `@cached-scrypt`. A hash takes about 0.2 s. */
function cachedScrypt() {
  const keys = new Map();
  return (...args) => {
    const callback = args.pop();
    const input = JSON.stringify(args);
    if (!keys.has(input)) keys.set(input, promisify(scrypt)(...args));
    keys.get(input).then((key) => setImmediate(callback, null, Buffer.from(key)), callback);
  };
}

export default class Environment extends TestEnvironment {
  constructor(config, context) {
    // One Jest process runs the tests of several packages.
    process.chdir(config.projectConfig.rootDir);
    crypto.scrypt = 'cached-scrypt' in context.docblockPragmas ? cachedScrypt() : scrypt;
    const { createContext } = vm;
    vm.createContext = () => createContext(vm.constants.DONT_CONTEXTIFY);
    try {
      super(config, context);
    } finally {
      vm.createContext = createContext;
    }
  }

  async teardown() {
    for (const storage of usedStorages) storage.disable();
    usedStorages.clear();
    await super.teardown();
  }
}
