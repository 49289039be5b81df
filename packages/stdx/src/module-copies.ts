// A process can have several copies of a module: from two installations, from `import` and `require()`, or after a hot
// reload. They may be of different releases, so a name must keep its meaning.

/** Returns the value that all copies share under this name. */
export function processWide<T extends object>(name: string, create: () => T): T {
  const key = Symbol.for(`robustmq.${name}`);
  if (!(key in globalThis)) Object.defineProperty(globalThis, key, { value: create() });
  return Reflect.get(globalThis, key);
}

/** Makes `instanceof type` also true for the instances of its other copies. Subclasses are not affected. */
export function shareClassIdentity(type: { readonly prototype: object }, name: string): void {
  const brand = Symbol.for(`robustmq.${name}`);
  Object.defineProperty(type.prototype, brand, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      return this === type ? brand in Object(value) : Function.prototype[Symbol.hasInstance].call(this, value);
    },
  });
}

/** The advice for a port or directory that this process holds already. */
export const LOADED_TWICE_ADVICE =
  'If a module was loaded twice or reloaded, reuse the first instance, or await its close() before starting another';
