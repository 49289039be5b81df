import type { Report } from './report.js';
import type { Settings } from './settings.js';
import type { SourceFiles } from './source-files.js';

/** The inputs and outputs that all steps of a conversion share. */
export interface Conversion {
  readonly files: SourceFiles;
  readonly host: Host;
  readonly settings: Settings;
  readonly report: Report;
}

/** Facts about this machine. */
export interface Host {
  readonly name: string;
  /** Returns the addresses of a network interface. */
  addressesOf(networkInterface: string): readonly string[];
  /** Returns whether the account of the server can read a file. */
  isReadable(path: string): boolean;
}
