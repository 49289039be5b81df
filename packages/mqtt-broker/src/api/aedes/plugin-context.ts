// Tracks which plug-in the running code belongs to, also in the timers, sockets and promises that it creates. Stack
// traces cannot tell: a socket error has only the frames of Node.js, and a thrown string has none.
//
// Every call into a plug-in goes through runAsPlugin(), and every call from a plug-in through runAsBroker(). Otherwise
// work that the broker starts for a plug-in would be attributed to it. Node.js tracks nothing until a plug-in runs.

import { AsyncLocalStorage } from 'node:async_hooks';

/** A series of messages, each of which a plug-in published in reaction to the previous one. */
export interface MessageChain {
  readonly length: number;
  /** Counts the messages of all branches since `startMs`. Undefined if the earlier messages are unknown. */
  readonly total: { count: number; startMs: number } | undefined;
}

/** Storage and peers do not preserve the chain of a message. */
const UNKNOWN_CHAIN: MessageChain = { length: 1, total: undefined };

interface PluginContext {
  readonly plugin: string;
  readonly chain: MessageChain | undefined;
}

const storage = new AsyncLocalStorage<PluginContext | undefined>();
/** The chain of the message that is being delivered. Broker code must not inherit it, so it is not in `storage`. */
let delivering: MessageChain | undefined;

/** The plug-in that has registered each handler and listener. */
export const pluginOf = new WeakMap<object, string>();
/** Errors that the broker has passed to a callback. A plug-in that throws one again is at fault, not the broker. */
export const passedErrors = new WeakSet<object>();

/** Returns the name of the plug-in whose code is running, or undefined in the broker's code. */
export const currentPlugin = (): string | undefined => storage.getStore()?.plugin;

export const currentChain = (): MessageChain | undefined => delivering ?? storage.getStore()?.chain;

/** Runs `call`, and everything that it starts, as code of the plug-in. */
export function runAsPlugin<Result>(plugin: string | undefined, call: () => Result): Result {
  return plugin === undefined ? call() : storage.run({ plugin, chain: currentChain() }, call);
}

export function runAsBroker<Result>(call: () => Result): Result {
  return storage.getStore() === undefined ? call() : storage.run(undefined, call);
}

/** Runs `call` as a part of `chain`, which the handlers and listeners that it calls synchronously inherit. */
export function inChain<Result>(chain: MessageChain | undefined, call: () => Result): Result {
  const outer = delivering;
  delivering = chain;
  try {
    return call();
  } finally {
    delivering = outer;
  }
}

/** Runs `call`, which passes a message to a plug-in. A message that no client has published continues a chain. */
export function reactingTo<Result>(message: { readonly publisherId?: string | undefined }, call: () => Result): Result {
  return message.publisherId === '' && delivering === undefined ? inChain(UNKNOWN_CHAIN, call) : call();
}

/** Records the plug-in that adds a listener. Listens to the event `newListener`. */
export function recordPlugin(_event: unknown, listener: object): void {
  const plugin = currentPlugin();
  if (plugin !== undefined) pluginOf.set(listener, plugin);
}
