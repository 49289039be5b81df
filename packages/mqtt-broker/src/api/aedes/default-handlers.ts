// Default implementations of the aedes 1.x handlers, and helpers that call a handler and read its callback.

import { inspect } from 'node:util';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { AedesOptions } from 'aedes';
import { isThenable } from '../../access/safe-callbacks.js';
import type { AedesHooks } from '../../connection/broker-hooks.js';
import { runAsBroker } from './plugin-context.js';

export type Done = (error?: Error) => void;

/** A program may replace a handler at any time. */
export type Handlers = {
  [Name in keyof AedesHooks | 'authorizeForward' | 'published']-?: NonNullable<AedesOptions[Name]>;
};

/**
 * Clients that the default authenticate handler has accepted. They are unverified because that handler checks nothing,
 * even when a custom handler calls it.
 */
export const unverified = new WeakSet<object>();

/** Subscriptions that are passed to authorizeSubscribe because their session resumes. */
export const resumed = new WeakSet<object>();

export const DEFAULT_HANDLERS: Handlers = {
  preConnect: (_client, _packet, done) => done(null, true),
  authenticate: (client, _username, _password, done) => {
    unverified.add(client);
    done(null, true);
  },
  authorizePublish: (client, packet, done) => {
    const hasHostRules = Object(client).broker?.isStandalone === false;
    done(!hasHostRules && String(packet?.topic).startsWith('$SYS/') ? new Error('$SYS/ topic is reserved') : null);
  },
  authorizeSubscribe: (_client, subscription, done) => done(null, subscription),
  authorizeForward: (_client, packet) => packet,
  published: (_packet, _client, done) => done(null),
};

/**
 * Adapts `hooks.aedes`, whose handlers can allow or deny a request but not modify it. For a will, they get null as the
 * client. They are not called for resumed subscriptions.
 */
export function handlersOfHooks({ preConnect, authenticate, authorizePublish, authorizeSubscribe }: AedesHooks) {
  const handlers: Partial<Handlers> = { ...(authenticate && { authenticate }) };
  if (preConnect) handlers.preConnect = (client, packet, done) => preConnect(client, { ...packet }, done);
  if (authorizePublish)
    handlers.authorizePublish = (client, packet, done) =>
      authorizePublish(client?.connecting ? null : client, { ...packet }, done);
  if (authorizeSubscribe)
    handlers.authorizeSubscribe = (client, asked, done) =>
      resumed.has(asked)
        ? done(null, asked)
        : authorizeSubscribe(client, { ...asked }, (error, granted) =>
            done(error, granted?.topic === asked.topic && granted.qos === asked.qos ? asked : null),
          );
  return handlers;
}

/**
 * Calls a handler and reads the arguments of its first callback. The result is synchronous if the handler calls back
 * synchronously, and a promise otherwise. `call` must return the handler's return value. The call then fails if an
 * async handler rejects before it calls back.
 */
export function callHandler<Answer extends readonly unknown[], Outcome>(
  call: (callback: (...answer: Answer) => void) => unknown,
  read: (...answer: Answer) => Outcome,
): Outcome | Promise<Outcome> {
  let now: Answer | undefined;
  let later: ((answer: Answer) => void) | undefined;
  const returned = call((...answer) => {
    if (later) later(answer);
    else now ??= answer;
  });
  if (now !== undefined) {
    if (isThenable(returned)) returned.then(undefined, () => {}); // too late: the callback gave the result
    return read(...now);
  }
  return new Promise<Outcome>((resolve, reject) => {
    later = (answer) => {
      later = () => {};
      try {
        resolve(runAsBroker(() => read(...answer))); // now, before the handler can change its packet again
      } catch (error) {
        reject(error);
      }
    };
    if (isThenable(returned)) returned.then(undefined, reject);
  });
}

export function asError(thrown: unknown): Error {
  if (thrown instanceof Error) return thrown;
  const hasMessage = typeof thrown !== 'object' || typeof Object(thrown).message === 'string';
  return new Error(hasMessage ? errorMessage(thrown) : inspect(thrown, { breakLength: Number.POSITIVE_INFINITY }));
}
