import { randomUUID } from 'node:crypto';

/** Returns a seed that is unique to this process. All seeded generators get their real randomness from here. */
export const randomSeed = (): string => randomUUID();
