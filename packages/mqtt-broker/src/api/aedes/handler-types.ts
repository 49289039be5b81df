// The handlers of aedes, with our Client in place of the library's.

import type * as library from 'aedes';
import type { Client } from './client.js';
import type { Handlers } from './default-handlers.js';

/** Replaces the library's Client in a parameter type. */
export type WithClient<Parameter> = Parameter extends library.Client ? Client : Parameter;

/** The handler of that name, as a program writes it. */
export type HandlerOf<Name extends keyof Handlers, Args extends unknown[] = Parameters<Handlers[Name]>> = (
  ...args: { [Index in keyof Args]: WithClient<Args[Index]> }
) => ReturnType<Handlers[Name]>;

export type PreConnectHandler = HandlerOf<'preConnect'>;
export type AuthenticateHandler = HandlerOf<'authenticate'>;
export type AuthorizePublishHandler = HandlerOf<'authorizePublish'>;
export type AuthorizeSubscribeHandler = HandlerOf<'authorizeSubscribe'>;
export type AuthorizeForwardHandler = HandlerOf<'authorizeForward'>;
export type PublishedHandler = HandlerOf<'published'>;

/** The handlers among the options. */
export type HandlerOptions = { [Name in keyof Handlers]?: HandlerOf<Name> };

/** Handlers that fit the library's options. Methods are bivariant, so a handler may also declare our Client. */
export type LibraryHandlerOptions = {
  [Name in keyof Handlers]?: { handler(...args: Parameters<Handlers[Name]>): ReturnType<Handlers[Name]> }['handler'];
};

/** An assigned handler receives our Client. A handler that is read can also be called with the library's. */
export interface HandlerProperties {
  get preConnect(): Handlers['preConnect'];
  set preConnect(handler: PreConnectHandler);
  get authenticate(): Handlers['authenticate'];
  set authenticate(handler: AuthenticateHandler);
  get authorizePublish(): Handlers['authorizePublish'];
  set authorizePublish(handler: AuthorizePublishHandler);
  get authorizeSubscribe(): Handlers['authorizeSubscribe'];
  set authorizeSubscribe(handler: AuthorizeSubscribeHandler);
  get authorizeForward(): Handlers['authorizeForward'];
  set authorizeForward(handler: AuthorizeForwardHandler);
  get published(): Handlers['published'];
  set published(handler: PublishedHandler);
}
