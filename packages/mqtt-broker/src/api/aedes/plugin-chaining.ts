// Installs several plug-ins on one instance. In aedes an assigned handler replaces the previous one, so a second
// plug-in would silently disable the checks of the first. Here the handlers of all plug-ins run, in order.

import type { AedesPublishPacket, Subscription } from 'aedes';
import { notify } from '../../access/safe-callbacks.js';
import { BrokerAedes } from './broker-aedes.js';
import { asError, DEFAULT_HANDLERS, type Handlers, unverified } from './default-handlers.js';
import { pluginOf } from './plugin-context.js';

type Callback<Result> = (error: Error | null, result: Result) => void;
type Chains = { readonly [Name in keyof Handlers]: (handlers: readonly Handlers[Name][]) => Handlers[Name] };

/** Runs each installer with the default handlers in place, and then chains the handlers that they have assigned. */
export async function installPlugins(aedes: Handlers, installers: readonly (() => Promise<void>)[]): Promise<void> {
  if (aedes instanceof BrokerAedes) aedes.hostPlugins();
  const assigned: Handlers[] = [];
  for (const install of installers) {
    Object.assign(aedes, DEFAULT_HANDLERS);
    await install();
    assigned.push({ ...aedes });
  }
  const chain = <Name extends keyof Handlers>(name: Name): void => {
    const handlers = assigned.map((one) => one[name]).filter((handler) => handler !== DEFAULT_HANDLERS[name]);
    const bound = handlers.map((handler) => handler.bind(aedes) as Handlers[Name]); // bind() loses the type
    const chained = handlers.length > 1 ? CHAINS[name](bound) : (handlers[0] ?? DEFAULT_HANDLERS[name]);
    const plugins = handlers.flatMap((handler) => pluginOf.get(handler) ?? []);
    if (plugins.length > 1) pluginOf.set(chained, plugins.join(' or '));
    aedes[name] = chained;
  };
  for (const name of Object.keys(CHAINS) as (keyof Handlers)[]) chain(name); // keys() says string
}

/**
 * Calls the handlers in order. Stops when one passes an error, or a result for which `proceeds` returns false. The
 * returned promise rejects if a handler throws or rejects, so the chain behaves like one async handler.
 */
function inSeries<Handler, Result>(
  handlers: readonly Handler[],
  call: (handler: Handler, next: Callback<Result>) => unknown,
  { proceeds, done }: { readonly proceeds: (result: Result) => boolean; readonly done: Callback<Result> },
): Promise<void> {
  return new Promise((resolve, reject) => {
    const step = ([handler, ...rest]: readonly Handler[]): void => {
      let hasAnswered = false;
      const next: Callback<Result> = (error, result) => {
        if (hasAnswered) return;
        hasAnswered = true;
        if (!error && proceeds(result) && rest.length > 0) step(rest);
        else resolve(done(error, result));
      };
      notify(
        () => handler && call(handler, next),
        (error) => hasAnswered || reject(asError(error)),
      );
    };
    step(handlers);
  });
}

const always = (): boolean => true;
const isTrue = (success: unknown): boolean => success === true;

const CHAINS: Chains = {
  preConnect: (handlers) => (client, packet, done) =>
    inSeries(handlers, (one, next) => one(client, packet, next), { proceeds: isTrue, done }),
  authenticate: (handlers) => (client, username, password, done) => {
    let isVerified = false;
    const proceeds = (success: boolean | null): boolean => {
      if (!unverified.delete(client)) isVerified = true;
      if (!isVerified) unverified.add(client);
      return success === true;
    };
    const call = (one: Handlers['authenticate'], next: Callback<boolean | null>) => {
      unverified.delete(client);
      return one(client, username, password, next);
    };
    return inSeries(handlers, call, { proceeds, done: done as Callback<boolean | null> }); // it gets the handlers' errors
  },
  authorizePublish: (handlers) => (client, packet, done) =>
    inSeries<Handlers['authorizePublish'], void>(
      handlers,
      (one, next) => one(client, packet, (error) => next(error ?? null)),
      { proceeds: always, done },
    ),
  authorizeSubscribe: (handlers) => (client, asked, done) => {
    let current = asked;
    const proceeds = (granted: Subscription | null | undefined): boolean => {
      if (typeof granted !== 'object' || granted === null) return false;
      current = { ...current, ...granted };
      return true;
    };
    const finish: Callback<Subscription | null | undefined> = (error, granted) =>
      done(error, proceeds(granted) ? current : null);
    return inSeries(handlers, (one, next) => one(client, current, next), { proceeds, done: finish });
  },
  authorizeForward: (handlers) => (client, packet) =>
    // A result that is not a packet, such as a promise, is passed on for the caller to report.
    handlers.reduce<AedesPublishPacket | null>(
      (current, one) => (current?.topic === undefined ? current : (one(client, current) ?? null)),
      packet,
    ),
  published: (handlers) => (packet, client, done) =>
    inSeries<Handlers['published'], void>(
      handlers,
      (one, next) => one(packet, client, (error) => next(error ?? null)),
      { proceeds: always, done },
    ),
};
