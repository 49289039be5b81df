import { randomUUID } from 'node:crypto';

/** A seed that no other process has: the one place where real chance comes in. */
export const randomSeed = (): string => randomUUID();
