/** With these globals, the journal overwrites each slab that it releases, so that a later use of it is detected. */
export const OVERWRITE_RELEASED_MEMORY = { [Symbol.for('robustmq.overwritesReleasedMemory')]: true };
