import type { Prng } from '@robustmq/stdx/prng';

/** Returns seeded replacements for the random functions of node:crypto. */
export function randomFunctions(prng: Prng) {
  const randomBytes = (size: number) => {
    const block = Buffer.from(Array.from({ length: Math.min(size, 256) }, () => prng.between(0, 255)));
    return size > block.length ? Buffer.alloc(size, block) : block;
  };
  const fill = <View extends ArrayBufferView>(view: View): View => {
    new Uint8Array(view.buffer, view.byteOffset, view.byteLength).set(randomBytes(view.byteLength));
    return view;
  };
  return {
    ...{ randomBytes, randomFillSync: fill, getRandomValues: fill },
    randomInt: (low: number, high?: number) =>
      high === undefined ? prng.between(0, low - 1) : prng.between(low, high - 1),
    randomUUID: () => 'xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx'.replace(/x/g, () => prng.between(0, 15).toString(16)),
  };
}
