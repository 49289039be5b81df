// Loaded with --import: logs every failed assertion, also one that is caught, and shifts the wall clock by
// CLOCK_OFFSET_MS.

import { writeSync } from 'node:fs';

globalThis.Error = new Proxy(Error, {
  construct(target, args, subclass) {
    const error = Reflect.construct(target, args, subclass);
    // A bundler may rename the class, and the error has its own name only after the constructor has returned.
    queueMicrotask(() => {
      if (error.name === 'AssertionFailure')
        writeSync(2, `${JSON.stringify({ msg: error.name, stack: error.stack })}\n`);
    });
    return error;
  },
});

const { now } = Date;
const offsetMs = Number(process.env.CLOCK_OFFSET_MS ?? 0);
Date.now = () => now() + offsetMs;
