// Jest's Node environment with an ordinary global object. In the default one, every use of a global such as Math or
// Buffer goes through an interceptor and a proxy, which makes loops and `expect` several times slower.
import { createRequire } from 'node:module';
import { setFlagsFromString } from 'node:v8';
import vm from 'node:vm';

const inside = (require, name) => createRequire(require.resolve(name)); // pnpm hides transitive dependencies
const runner = inside(inside(inside(createRequire(import.meta.url), 'jest'), '@jest/core'), 'jest-runner');
const { TestEnvironment } = runner('jest-environment-node');

// Optimized code is discarded with the context of each test file, so Node 20 optimizes only what runs for long.
if (process.versions.node.startsWith('20.')) setFlagsFromString('--interrupt-budget=1000000');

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
}
