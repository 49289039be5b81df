declare const brand: unique symbol;

/**
 * A nominal type over a primitive. For example, a `Brand<number, 'Offset'>` is a number that cannot be confused with a
 * length. Only code that parses or computes an offset can produce one.
 */
export type Brand<Base, Name extends string> = Base & { readonly [brand]: Name };
