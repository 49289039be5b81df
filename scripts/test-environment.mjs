// Jest's Node environment with an ordinary global object. In the default one, every use of a global such as Math or
// Buffer goes through an interceptor and a proxy, which makes loops and `expect` several times slower.
import { AsyncLocalStorage } from 'node:async_hooks';
import { createRequire } from 'node:module';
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

export default class Environment extends TestEnvironment {
  constructor(config, context) {
    // One Jest process runs the tests of several packages.
    process.chdir(config.projectConfig.rootDir);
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
