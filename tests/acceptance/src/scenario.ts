// A promise of the product, and how it is tried with one client program.

import type { ClientProgram } from './client.js';
import type { Deployment } from './deployment.js';

export interface Trial {
  readonly client: ClientProgram;
  readonly deployment: Pick<Deployment, 'broker'>;
  /** Unique among all trials: topics and client ids of the trial begin with it. */
  readonly name: string;
}

export interface Scenario {
  /** The promise that is tried, as the end of a sentence. */
  readonly name: string;
  /** Which programs can try it; all when absent. */
  readonly isFor?: (client: ClientProgram) => boolean;
  /** What happens before the servers are restarted. */
  readonly before?: (trial: Trial) => Promise<void>;
  readonly run: (trial: Trial) => Promise<void>;
}

export const speaksFive = (client: ClientProgram): boolean => client.version === '5.0';

/** `job 0`, `job 1` and so on. */
export const numbered = (word: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${word} ${i}`);
