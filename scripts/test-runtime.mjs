// A faster module loader for Jest. Package sources are loaded from the bundle of tested-sources.mjs, and each worker
// compiles CommonJS code only once. Every test file still evaluates all modules in its own context.
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Script } from 'node:vm';

const inside = (require, name) => createRequire(require.resolve(name)); // pnpm hides transitive dependencies
const runner = inside(inside(inside(createRequire(import.meta.url), 'jest'), '@jest/core'), 'jest-runner');
const { default: JestRuntime } = runner('jest-runtime');

const root = fileURLToPath(new URL('..', import.meta.url));
const bundle = process.env.TESTED_SOURCES;

/** The export names of the bundled modules, known after the bundle's first evaluation. */
let names;
/** A worker runs one test file at a time. */
let running;
const compiled = new Map();

/**
 * Jest tracks the running test with an AsyncLocalStorage, which on Node 20 slows down every promise. No test is
 * concurrent, so a variable is enough.
 */
const JEST_STORAGE = 'testExecutionContext = new _nodeAsync_hooks.AsyncLocalStorage()';
const PLAIN_STORAGE = `testExecutionContext = {
  getStore() { return this.store; },
  async run(store, task) {
    const outer = this.store;
    this.store = store;
    try { return await task(); } finally { this.store = outer; }
  },
}`.replaceAll('\n', '');

/**
 * Each call of `expect` captures a stack and binds every matcher in six ways, which takes far longer than a typical
 * comparison. This turns the body of that loop into a function, and calls it only for the matcher that is used.
 */
const ALL_MATCHERS = 'const err = new JestAssertionError();\n  for (const name of Object.keys(allMatchers)) {';
const USED_MATCHER = `let err;
const lazy = (target) => new Proxy(target, {
  get(_, name) {
    if (name === 'resolves' || name === 'rejects') err = new JestAssertionError();
    if (Object.hasOwn(allMatchers, name)) bind(name);
    return typeof target[name] === 'object' ? lazy(target[name]) : target[name];
  },
});
return lazy(expectation);
function bind(name) {`.replaceAll('\n', '');

/** Compiles code into a script that evaluates to a function with these parameters. */
function scriptOf(filename, parameters, code) {
  const known = compiled.get(filename);
  if (known?.code === code) return known.script;
  const faster = code.replace(JEST_STORAGE, PLAIN_STORAGE).replace(ALL_MATCHERS, USED_MATCHER);
  const script = new Script(`(function (${parameters}) { ${faster}\n})`, {
    filename,
    importModuleDynamically: (name, _script, attributes) => running.importFrom(filename, name, attributes),
  });
  compiled.set(filename, { code, script });
  return script;
}

const sources = scriptOf(
  bundle,
  ['module', 'exports', 'require', '__filename', '__dirname'],
  readFileSync(bundle, 'utf8'),
);

export default class Runtime extends JestRuntime {
  #sources;

  constructor(...given) {
    super(...given);
    running = this;
    const { cjsExportsCache, executor, transformCache } = this;
    transformCache.getSourceMaps().set(bundle, `${bundle}.map`);
    const namesIn = cjsExportsCache.getExportsOf.bind(cjsExportsCache);
    // Jest adds the export names of the loaded module.
    cjsExportsCache.getExportsOf = (from, path) => (this.#sourceAt(path) ? new Set() : namesIn(from, path));
    const compile = executor.compile.bind(executor);
    executor.compile = (code, filename) => {
      const context = this._environment.getVmContext();
      try {
        return context && scriptOf(filename, executor.injectedModuleParameters, code).runInContext(context);
      } catch {
        return compile(code, filename); // Jest reports the syntax error, or treats the code as an ES module
      }
    };
  }

  unstable_shouldLoadAsEsm(path) {
    return !this.#sourceAt(path) && super.unstable_shouldLoadAsEsm(path);
  }

  requireModuleOrMock(from, name) {
    return this.#sourceAt(name)?.() ?? super.requireModuleOrMock(from, name);
  }

  importFrom(filename, name, attributes) {
    return this.esmLoader.dynamicImportFromCjs(name, filename, this._environment.getVmContext(), attributes);
  }

  #sourceAt(path) {
    const name = path.startsWith(root) && path.slice(root.length).replaceAll(sep, '/');
    if (!name || names?.has(name) === false) return undefined;
    this.#sources ??= this.#run();
    names ??= new Set(Object.keys(this.#sources));
    return this.#sources[name];
  }

  #run() {
    const module = { exports: {} };
    const load = (name) => this.requireModuleOrMock(bundle, name);
    const run = sources.runInContext(this._environment.getVmContext());
    run(module, module.exports, load, bundle, dirname(bundle));
    return module.exports;
  }
}
