declare const brand: unique symbol;

/**
 * A nominal type over a primitive. For example, `Brand<number, 'Offset'>` is a number that only code that parses or
 * computes an offset can produce, so it cannot be confused with a length.
 */
export type Brand<Base, Name extends string> = Base & { readonly [brand]: Name };
