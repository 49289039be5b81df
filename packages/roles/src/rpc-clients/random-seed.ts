import { randomUUID } from 'node:crypto';

/** Returns a new random seed on each call. All seeded generators get their real randomness from here. */
export const randomSeed = (): string => randomUUID();
