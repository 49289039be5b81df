// Resolves and imports the modules of `mqtt.plugins`, and reports the source location of their errors.

import { execFile } from 'node:child_process';
import { statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, isAbsolute, join, resolve, sep } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { type LoadedConfig, type RunContext, RuntimeError } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { LimitedLog } from '@robustmq/stdx/rate-limited-log';

export interface Plugin {
  /** As written in the configuration. */
  readonly name: string;
  readonly file: string;
  /** Calls the default export. Errors: CONFIG_INVALID. */
  install(aedes: object): Promise<void>;
}

/** The timeout for importing a plug-in. The same timeout applies to the call of its default export. */
const LOAD_MS = 20_000;
const SERVER_DIRECTORY = dirname(fileURLToPath(import.meta.url)) + sep;

interface StartingNode {
  readonly loaded: LoadedConfig;
  readonly clock: Clock;
  readonly log: Logger;
  readonly context: Pick<RunContext, 'adopt'>;
}

/**
 * Imports the plug-ins early, so that a standby node fails at startup rather than at failover. Errors: CONFIG_INVALID.
 */
export async function preloadPlugins({ loaded, clock, log, context }: StartingNode): Promise<void> {
  if (!loaded.config.roles.includes('broker')) return;
  const plugins = await importPlugins(loaded, clock);
  const failures = new LimitedLog(clock, log, { level: 'error' });
  const handlesFault = (err: unknown): boolean => {
    if (!isPluginFault(err, plugins)) return false;
    failures.say({ err }, 'a plug-in did not handle an error');
    return true;
  };
  if (plugins.length > 0) context.adopt({ handlesFault });
}

/** Node.js caches modules, so a second call evaluates nothing. Errors: CONFIG_INVALID. */
export async function importPlugins({ config, origins, file }: LoadedConfig, clock: Clock): Promise<Plugin[]> {
  const origin = origins.get('mqtt.plugins') ?? '';
  const base = dirname(file ?? '');
  const plugins: Plugin[] = [];
  for (const name of config.mqtt.plugins) {
    const invalid = (why: string, cause?: unknown) =>
      new RuntimeError('CONFIG_INVALID', `${origin}: mqtt.plugins: ${name} ${why}`, { cause });
    if (file === undefined || /^(flag|environment) /.test(origin))
      throw invalid(
        "runs with the server's privileges, so it can be set only in the configuration file: move the setting there",
      );
    const path = await findModule(name, base);
    if (path === undefined)
      throw invalid(
        isPath(name)
          ? `is missing: there is no file ${resolve(base, name)}`
          : `is missing: it is neither a file nor an installed package in ${base}. Run npm install there`,
      );
    const timed = async (step: string, work: () => unknown): Promise<unknown> => {
      try {
        return await withTimeout(clock, work);
      } catch (error) {
        throw invalid(`${step}: ${await locationOf(error, path)}: ${errorMessage(error).split('\n')[0]}`, error);
      }
    };
    const exported = Object(await timed('cannot be loaded', () => import(pathToFileURL(path).href))).default;
    const main: unknown = typeof exported === 'function' ? exported : exported?.default; // ESM compiled to CommonJS
    if (typeof main !== 'function')
      throw invalid(`has no function as its default export: write export default function (aedes) { … } in ${path}`);
    plugins.push({ name, file: path, install: async (aedes) => void (await timed('failed', () => main(aedes))) });
  }
  return plugins;
}

const isPath = (name: string): boolean => name.startsWith('.') || isAbsolute(name);

async function findModule(name: string, base: string): Promise<string | undefined> {
  const { resolve: find } = createRequire(join(base, sep));
  try {
    const asFile = resolve(base, name);
    return find(isPath(name) || statSync(asFile, { throwIfNoEntry: false })?.isFile() ? asFile : name);
  } catch (error) {
    if (Object(error).code !== 'ERR_PACKAGE_PATH_NOT_EXPORTED') return undefined;
    // An ESM-only package. A child process resolves it, because import.meta.resolve() needs a flag to accept a base
    // directory.
    const { stdout } = await runNode('console.log(import.meta.resolve(process.argv[1]))', name, base);
    return stdout.startsWith('file:') ? fileURLToPath(stdout.trim()) : undefined;
  }
}

function withTimeout(clock: Clock, work: () => unknown): Promise<unknown> {
  return new Promise((done, fail) => {
    const timer = clock.setTimer(LOAD_MS, () => fail(`it did not finish within ${LOAD_MS / 1000} s`));
    void (async () => await work())()
      .then(done, fail)
      .finally(() => timer.cancel());
  });
}

/** Returns `file:line`, preferably in the plug-in's own code, or only the file if the error has no stack. */
async function locationOf(error: unknown, file: string): Promise<string> {
  let frames = framesOf(error).filter((frame) => !frame.startsWith(SERVER_DIRECTORY));
  if (frames.length === 0 && error instanceof SyntaxError) {
    // Node.js prints the position of a syntax error in an ES module only when the error terminates a process.
    const { stderr } = await runNode('await import(process.argv[1])', pathToFileURL(file).href, dirname(file));
    frames = framesOf({ stack: stderr });
  }
  return frames.find((frame) => frame.startsWith(`${file}:`)) ?? frames[0] ?? file;
}

/** Returns the `file:line` entries of a stack trace, innermost first, without Node.js internals. */
function framesOf(error: unknown): string[] {
  const frames = String(Object(error).stack).matchAll(
    /^(?: +at (?:async )?(?:.*? \()?)?((?:file:\/\/)?\/.+?):(\d+)(?::\d+\)?)?$/gm,
  );
  return [...frames].map(([, path = '', line]) => `${path.startsWith('/') ? path : fileURLToPath(path)}:${line}`);
}

/**
 * Whether an unhandled error originates in a plug-in, or in a module under the plug-in's directory. Such an error has
 * not interrupted the broker, because the broker catches errors from its own calls to plug-ins.
 */
function isPluginFault(fault: unknown, plugins: readonly Plugin[]): boolean {
  const [innermost] = framesOf(fault);
  if (innermost === undefined || innermost.startsWith(SERVER_DIRECTORY)) return false;
  return plugins.some(({ file }) => innermost.startsWith(join(dirname(file), sep)));
}

function runNode(script: string, argument: string, cwd: string): Promise<{ stdout: string; stderr: string }> {
  const args = ['--input-type=module', '--eval', script, '--', argument];
  return new Promise((done) => {
    execFile(process.execPath, args, { cwd, timeout: LOAD_MS }, (_error, stdout, stderr) => done({ stdout, stderr }));
  });
}
