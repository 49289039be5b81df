// Assigns each line of mosquitto.conf to the server, a listener or a plugin, as Mosquitto does.

import type { MosquittoLine } from './bridges/convert-mosquitto-bridges.js';
import {
  BOOLEAN_OPTIONS,
  LISTENER_OPTIONS,
  NEEDING_ACCEPTANCE,
  SECURITY_OPTIONS,
  SERVER_OPTIONS,
  UNSUPPORTED_OPTIONS,
} from './conf-options.js';
import type { Conversion } from './conversion.js';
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
export function parseConf(lines: readonly MosquittoLine[], conversion: Conversion): MosquittoConf {
  const parser = new ConfParser(conversion);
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
  readonly #version: Conversion['version'];
  readonly #server: Scope = { options: new Map(), plugins: [] };
  /** The listener of `port` and `bind_address`, which also receives the options before a file's first `listener`. */
  readonly #default: Scope = { options: new Map(), plugins: [] };
  readonly #listeners: Listener[] = [];
  /** The current listener of each file. */
  readonly #current = new Map<string | undefined, Scope>();
  readonly #namedPlugins = new Map<string, Plugin>();
  /** The files whose current listener is uncertain, because it depends on the version. */
  readonly #uncertain = new Set<string | undefined>();
  #plugin: Plugin | undefined;
  #isPerListener = false;
  #hasSecurityOptions = false;
  #unknown = 0;

  constructor({ report, version }: Conversion) {
    this.#version = version;
    this.#report = report;
  }

  add(line: MosquittoLine): void {
    const option = ALIASES.get(line.option) ?? line.option;
    if (BOOLEAN_OPTIONS.has(option) && !/^(?:true|false|0|1)$/.test(wordOf(line) ?? ''))
      this.#report.add('errors', `${option} must be true or false`, line);

    if (option === 'listener') this.#addListener(line);
    else if (option === 'port' || option === 'bind_address') this.#addDefault(line);
    else if (option === 'per_listener_settings') this.#setPerListener(line);
    else if (option === 'listener_allow_anonymous') this.#listenerOf(line).options.set('allow_anonymous', line);
    else if (LISTENER_OPTIONS.has(option)) this.#listenerOf(line).options.set(option, line);
    else if (SECURITY_OPTIONS.has(option)) this.#securityOf(line).options.set(option, line);
    else if (SERVER_OPTIONS.has(option)) this.#server.options.set(option, line);
    else if (option === 'plugin') this.#securityOf(line).plugins.push(this.#load(line));
    else if (option === 'global_plugin') this.#server.plugins.push(this.#load(line));
    else if (option === 'plugin_load') this.#namedPlugins.set(wordOf(line) ?? '', this.#load(line));
    else if (option === 'plugin_use')
      this.#listenerOf(line).plugins.push(this.#namedPlugins.get(line.value) ?? this.#load(line));
    else if (PLUGIN_OPTION.test(option) && this.#plugin !== undefined)
      this.#plugin.options.set(option.replace(PLUGIN_OPTION, ''), line);
    else this.#skip(line);
  }

  finish(): MosquittoConf {
    const { options, plugins } = this.#default;
    const port = options.get('port');
    const address = options.get('bind_address');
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
    this.#uncertain.delete(line.file);
  }

  /** Since Mosquitto 2.1, `port` and `bind_address` also end the options of the preceding listener. */
  #addDefault(line: MosquittoLine): void {
    this.#default.options.set(line.option, line);
    if (this.#version === '2.1') this.#current.delete(line.file);
    else if (this.#version === undefined && this.#current.has(line.file)) this.#uncertain.add(line.file);
  }

  #setPerListener(line: MosquittoLine): void {
    if (isTrue(line) === this.#isPerListener) return;
    // Mosquitto rejects a late `true`, and its versions disagree about a `false` that follows a `true`.
    if (this.#isPerListener) this.#report.add('errors', `${line.option} contradicts an earlier line: remove one`, line);
    else if (this.#hasSecurityOptions)
      this.#report.add('errors', `${line.option} must precede all other security options: move it up`, line);
    this.#isPerListener = true;
  }

  #listenerOf(line: MosquittoLine): Scope {
    if (this.#uncertain.has(line.file))
      this.#report.askForVersion(
        'after "port" or "bind_address", Mosquitto 2.1 applies an option to that port, and 2.0 to the preceding listener',
        line,
      );
    return this.#current.get(line.file) ?? this.#default;
  }

  #securityOf(line: MosquittoLine): Scope {
    this.#hasSecurityOptions = true;
    return this.#isPerListener ? this.#listenerOf(line) : this.#server;
  }

  #load(line: MosquittoLine): Plugin {
    this.#plugin = { line, options: new Map() };
    return this.#plugin;
  }

  /** Never prints the value, or a word that is not an option name: either may be a password. */
  #skip(line: MosquittoLine): void {
    const { option } = line;
    const known = UNSUPPORTED_OPTIONS.get(option);
    if (known === undefined) {
      // Mosquitto does not start with such a line. It may be a mistyped restriction, or one of a later version.
      this.#unknown++;
      const text = 'not an option of Mosquitto 1.6 to 2.1 at this position';
      if (/^[a-z]+(?:_[a-z\d.]+)*$/.test(option)) this.#report.requireAcceptance(option, text, line);
      else this.#report.add('errors', `this line is ${text}: correct or remove it`, line);
      return;
    }
    if (known.equivalent?.test(wordOf(line) ?? '')) return;
    const subject = /^log_|^connection_messages/.test(option) ? 'log options' : option;
    if (NEEDING_ACCEPTANCE.has(option)) this.#report.requireAcceptance(option, known.instead, line);
    else this.#report.add('skipped', `${subject}: ${known.instead}`, line);
  }
}
