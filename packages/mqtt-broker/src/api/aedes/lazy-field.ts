// Packet fields that are computed when a handler first reads them. They are own, enumerable properties, so spreading,
// JSON.stringify(), assignment and deletion work as for any other field.

import { inspect } from 'node:util';

/** Otherwise console.log() would print `[Getter/Setter]`. */
const INSPECT: PropertyDescriptor = {
  configurable: true,
  value(this: object): object {
    return { ...this };
  },
};

/** Makes `convert(source)` the value of the field. `source` must never change: a handler may keep the packet. */
export function defineLazy<Source extends object>(
  packet: object,
  name: string,
  source: Source,
  convert: (source: Source) => unknown,
): void {
  let value: unknown;
  const get = (): unknown => {
    if (get.unread !== undefined) set(convert(source));
    return value;
  };
  const set = (assigned: unknown): void => {
    get.unread = undefined;
    value = assigned;
  };
  // A clone that inherits or copies this accessor must not change the packet.
  function assign(this: object, assigned: unknown): void {
    if (this === packet) set(assigned);
    else Object.defineProperty(this, name, { value: assigned, writable: true, enumerable: true, configurable: true });
  }
  get.unread = source as Source | undefined; // set() clears it
  Object.defineProperty(packet, name, { get, set: assign, enumerable: true, configurable: true });
  Object.defineProperty(packet, inspect.custom, INSPECT);
}

/** Returns whether the field stands for `source`, and nobody has read, assigned or deleted it. */
export const isUnread = (packet: object, name: string, source: object): boolean =>
  Object(Object.getOwnPropertyDescriptor(packet, name)?.get).unread === source;
