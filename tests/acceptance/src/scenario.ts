// A scenario tests one guarantee of the product with one client program.

import type { ClientProgram } from './client.js';
import type { Deployment } from './deployment.js';

export interface Trial {
  readonly client: ClientProgram;
  readonly deployment: Pick<Deployment, 'broker'>;
  /** A unique prefix for the topics and client ids of the trial. */
  readonly name: string;
}

export interface Scenario {
  /** The guarantee under test, used in the test title. */
  readonly name: string;
  /** Selects the programs that support the scenario. Default: all. */
  readonly isFor?: (client: ClientProgram) => boolean;
  /** Runs before the servers are restarted. */
  readonly before?: (trial: Trial) => Promise<void>;
  readonly run: (trial: Trial) => Promise<void>;
}

export const speaksFive = (client: ClientProgram): boolean => client.version === '5.0';

/** `job 0`, `job 1` and so on. */
export const numbered = (word: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${word} ${i}`);
