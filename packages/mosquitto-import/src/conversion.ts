import type { Report } from './report.js';
import type { Settings } from './settings.js';
import type { SourceFiles } from './source-files.js';

export type MosquittoVersion = '1.6' | '2.0' | '2.1';

/** The inputs and outputs that all steps of a conversion share. */
export interface Conversion {
  readonly files: SourceFiles;
  readonly host: Host;
  /** Undefined if neither the operator nor an option of mosquitto.conf reveals it. */
  readonly version: MosquittoVersion | undefined;
  readonly settings: Settings;
  readonly report: Report;
}

/** Facts about this machine. */
export interface Host {
  /** The addresses of each network interface that is up, by its name. */
  readonly interfaces: ReadonlyMap<string, readonly string[]>;
  /** Returns whether the account of the server can read a file. */
  isReadable(path: string): boolean;
  /** Returns whether a program listens on a TCP port of the loopback address. */
  isPortInUse(port: number): Promise<boolean>;
}
