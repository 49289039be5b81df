/** Removes undefined properties, so that `{ ...defaults, ...withoutUndefined(options) }` keeps their defaults. */
export function withoutUndefined<Options extends object>(options: Options): Options {
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  return Object.fromEntries(given) as Options; // a property that may be undefined may also be absent
}
