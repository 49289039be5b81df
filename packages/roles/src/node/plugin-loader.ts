// Resolves and imports the modules of `mqtt.plugins`, and reports the source location of their errors.

import { execFile } from 'node:child_process';
import { subscribe } from 'node:diagnostics_channel';
import { statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, isAbsolute, join, resolve, sep } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { inspect } from 'node:util';
import { currentPlugin, passedErrors, runAsPlugin } from '@robustmq/mqtt-broker/internal';
import { type LoadedConfig, type RunContext, RuntimeError } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';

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
  if (!loaded.config.roles.includes('broker') || loaded.config.mqtt.plugins.length === 0) return;
  let plugins: readonly Plugin[] = [];
  const failures = new RateLimitedLog(clock, log, { level: 'error' });
  const handlesFault = (fault: unknown): boolean => {
    const plugin = pluginAtFault(fault, plugins);
    if (plugin === undefined) return false;
    const err = fault instanceof Error || typeof fault === 'string' ? fault : inspect(fault);
    failures.log({ plugin, err }, 'a plug-in did not handle an error');
    return true;
  };
  subscribe('net.server.socket', bindSocketToPlugin);
  context.adopt({ handlesFault }); // first, because a module may fail in the background while the next one loads
  plugins = await importPlugins(loaded, clock);
}

/** Attributes the events of a socket to the plug-in whose server has accepted it. Node.js 20 loses that context. */
function bindSocketToPlugin(message: unknown): void {
  const plugin = currentPlugin();
  if (plugin === undefined) return;
  const { socket } = Object(message);
  const { emit } = socket;
  socket.emit = (...values: unknown[]) => {
    try {
      return runAsPlugin(plugin, () => Reflect.apply(emit, socket, values));
    } catch (error) {
      // Reject instead of throwing, which would lose the plug-in's context.
      runAsPlugin(plugin, () => void Promise.reject(error));
      return true;
    }
  };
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
    const runPluginStep = async (step: string, work: () => unknown): Promise<unknown> => {
      try {
        return await withTimeout(clock, () => runAsPlugin(name, work));
      } catch (error) {
        throw invalid(`${step}: ${await locationOf(error, path)}: ${errorMessage(error).split('\n')[0]}`, error);
      }
    };
    const exported = Object(await runPluginStep('cannot be loaded', () => import(pathToFileURL(path).href))).default;
    const main: unknown = typeof exported === 'function' ? exported : exported?.default; // ESM compiled to CommonJS
    if (typeof main !== 'function')
      throw invalid(`has no function as its default export: write export default function (aedes) { … } in ${path}`);
    plugins.push({
      name,
      file: path,
      install: async (aedes) => void (await runPluginStep('failed', () => main(aedes))),
    });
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
    const { stdout } = await runScriptInChild('console.log(import.meta.resolve(process.argv[1]))', name, base);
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
    const { stderr } = await runScriptInChild('await import(process.argv[1])', pathToFileURL(file).href, dirname(file));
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
 * Returns the name of the plug-in that has caused an unhandled error, or undefined if the error is the server's. Must
 * be called from the process's error listener, which runs in the context of the code that failed.
 */
function pluginAtFault(fault: unknown, plugins: readonly Pick<Plugin, 'name' | 'file'>[]): string | undefined {
  const frames = framesOf(fault);
  const [innermost = ''] = frames;
  const pluginOfFrame = (frame: string) => plugins.find(({ file }) => frame.startsWith(`${file}:`))?.name;
  if (innermost.startsWith(SERVER_DIRECTORY) && pluginOfFrame(innermost) === undefined) {
    // The error was thrown in the server's code, whose state is then unknown. It counts as the plug-in's only if the
    // server passed it to the plug-in on purpose.
    const isReported = fault instanceof CodedError || passedErrors.has(Object(fault));
    return isReported ? currentPlugin() : undefined;
  }
  // Some callbacks have no context, such as those of queueMicrotask() and the listeners of signals. The server may use
  // the packages in a plug-in's directory too, so only the plug-in's own modules count.
  const isOwnModule = ({ file }: Pick<Plugin, 'file'>) =>
    innermost.startsWith(join(dirname(file), sep)) && !innermost.includes('node_modules', dirname(file).length);
  return currentPlugin() ?? frames.map(pluginOfFrame).find(Boolean) ?? plugins.find(isOwnModule)?.name;
}

/** A service manager signals all processes. SIGUSR1 would open the Node.js inspector, and SIGUSR2 kill the child. */
const IGNORE_SIGNALS = "for (const signal of ['SIGUSR1', 'SIGUSR2']) process.on(signal, () => {});";

function runScriptInChild(script: string, argument: string, cwd: string): Promise<{ stdout: string; stderr: string }> {
  const args = ['--input-type=module', '--eval', `${IGNORE_SIGNALS} ${script}`, '--', argument];
  return new Promise((done) => {
    execFile(process.execPath, args, { cwd, timeout: LOAD_MS }, (_error, stdout, stderr) => done({ stdout, stderr }));
  });
}
