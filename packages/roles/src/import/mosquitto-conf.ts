// Assigns each line of mosquitto.conf to the server, a listener or a plugin, as Mosquitto does.

import type { MosquittoLine } from '@robustmq/bridges';
import {
  BOOLEAN_OPTIONS,
  LISTENER_OPTIONS,
  SECURITY_OPTIONS,
  SERVER_OPTIONS,
  UNSUPPORTED_OPTIONS,
} from './conf-options.js';
import type { Report } from './report.js';

/** The last line of each option. */
export type Options = Map<string, MosquittoLine>;

export interface Plugin {
  /** The line that names the library. */
  readonly line: MosquittoLine;
  /** Without the prefix `plugin_opt_`. */
  readonly options: Options;
}

interface Scope {
  readonly options: Options;
  readonly plugins: Plugin[];
}

export interface Listener extends Scope {
  /** Undefined for the local listener that Mosquitto opens if none is configured. */
  readonly line: MosquittoLine | undefined;
  readonly port: string;
  readonly host: string | undefined;
}

export interface MosquittoConf extends Scope {
  /** Never empty. */
  readonly listeners: readonly Listener[];
  /** The number of lines that are not Mosquitto options. */
  readonly unknown: number;
}

/** Mosquitto reads a number or keyword up to the next space, so a comment may follow. */
export const wordOf = (line: MosquittoLine | undefined): string | undefined => line?.value.split(/\s/, 1)[0];

export const isTrue = (line: MosquittoLine | undefined): boolean => /^(?:true|1)$/.test(wordOf(line) ?? '');

/** Returns the value of a numeric option. Reports an error if it is not a number. */
export function numberOf(line: MosquittoLine | undefined, report: Report): number | undefined {
  if (line === undefined) return undefined;
  if (/^[-+]?\d{1,15}$/.test(wordOf(line) ?? '')) return Number(wordOf(line));
  report.add('errors', `${line.option} must be a whole number`, line);
  return undefined;
}

/** `lines` must not contain the lines of bridges. */
export function parseConf(lines: readonly MosquittoLine[], report: Report): MosquittoConf {
  const parser = new ConfParser(report);
  for (const line of lines) parser.add(line);
  return parser.finish();
}

const ALIASES: ReadonlyMap<string, string> = new Map([
  ['auth_plugin', 'plugin'],
  ['retained_persistence', 'persistence'],
]);
const PLUGIN_OPTION = /^(?:auth|plugin)_opt_/;

class ConfParser {
  readonly #report: Report;
  readonly #server: Scope = { options: new Map(), plugins: [] };
  /** The listener of `port` and `bind_address`, which also receives the options before a file's first `listener`. */
  readonly #default: Scope = { options: new Map(), plugins: [] };
  readonly #listeners: Listener[] = [];
  /** The current listener of each file. */
  readonly #current = new Map<string | undefined, Scope>();
  readonly #namedPlugins = new Map<string, Plugin>();
  #plugin: Plugin | undefined;
  #unknown = 0;

  constructor(report: Report) {
    this.#report = report;
  }

  add(line: MosquittoLine): void {
    const option = ALIASES.get(line.option) ?? line.option;
    const listener = this.#current.get(line.file) ?? this.#default;
    const security = isTrue(this.#server.options.get('per_listener_settings')) ? listener : this.#server;
    if (BOOLEAN_OPTIONS.has(option) && !/^(?:true|false|0|1)$/.test(wordOf(line) ?? ''))
      this.#report.add('errors', `${option} must be true or false`, line);

    if (option === 'listener') this.#addListener(line);
    else if (option === 'port' || option === 'bind_address') this.#default.options.set(option, line);
    else if (LISTENER_OPTIONS.has(option)) listener.options.set(option, line);
    else if (SECURITY_OPTIONS.has(option)) security.options.set(option, line);
    else if (SERVER_OPTIONS.has(option)) this.#server.options.set(option, line);
    else if (option === 'plugin') security.plugins.push(this.#load(line));
    else if (option === 'global_plugin') this.#server.plugins.push(this.#load(line));
    else if (option === 'plugin_load') this.#namedPlugins.set(wordOf(line) ?? '', this.#load(line));
    else if (option === 'plugin_use') listener.plugins.push(this.#namedPlugins.get(line.value) ?? this.#load(line));
    else if (PLUGIN_OPTION.test(option) && this.#plugin !== undefined)
      this.#plugin.options.set(option.replace(PLUGIN_OPTION, ''), line);
    else this.#skip(line);
  }

  finish(): MosquittoConf {
    const { options, plugins } = this.#default;
    const [port, address] = [options.get('port'), options.get('bind_address')];
    const line = port ?? address;
    if (line !== undefined || this.#listeners.length === 0) {
      const host = line === undefined ? 'localhost' : wordOf(address);
      this.#listeners.unshift({ line, port: wordOf(port) ?? '1883', host, options, plugins });
    } else {
      // These options precede the first `listener` line. Only some Mosquitto versions open a default listener for them,
      // so skip them.
      for (const unused of [...options.values(), ...plugins.map((plugin) => plugin.line)])
        this.#report.add('skipped', `${unused.option}: no "listener" or "port" line precedes it in its file`, unused);
    }
    for (const { line: source, port: number } of this.#listeners)
      if (!/^\d+$/.test(number) || Number(number) > 65_535)
        this.#report.add(
          'errors',
          'the port must be a number up to 65535, followed by a space and the address',
          source,
        );
    return { ...this.#server, listeners: this.#listeners, unknown: this.#unknown };
  }

  #addListener(line: MosquittoLine): void {
    const [port = '', host] = line.value.split(/\s+/);
    const listener = { line, port, host: host?.startsWith('#') ? undefined : host, options: new Map(), plugins: [] };
    this.#listeners.push(listener);
    this.#current.set(line.file, listener);
  }

  #load(line: MosquittoLine): Plugin {
    this.#plugin = { line, options: new Map() };
    return this.#plugin;
  }

  /** Never prints the value, or a word that is not an option name: either may be a password. */
  #skip(line: MosquittoLine): void {
    const known = UNSUPPORTED_OPTIONS.get(line.option);
    if (known === undefined) this.#unknown++;
    if (known?.equivalent?.test(wordOf(line) ?? '')) return;
    const name = /^[a-z]+(?:_[a-z\d.]+)*$/.test(line.option) ? line.option : 'this line';
    const subject = /^log_|^connection_messages/.test(name) && known ? 'log options' : name;
    this.#report.add(
      'skipped',
      `${subject}: ${known?.instead ?? 'not an option of Mosquitto 1.6 to 2.1 at this position'}`,
      line,
    );
  }
}
