// Connects an aedes instance to the connections of a broker.

import type { ClientIdentity } from '../../access/authorizer.js';
import { clientKind } from '../../access/client-kinds.js';
import type { DeniedRequest } from '../../access/denial-cause.js';
import { naming } from '../../access/refusal-reasons.js';
import type {
  Authorize,
  Checked,
  ExtendedConnection,
  Extension,
  WillVerdict,
} from '../../connection/aedes-extension-point.js';
import type { ConnectionDeps } from '../../connection/connection-deps.js';
import { HookRunner, type HookRunnerDeps } from '../../connection/hook-runner.js';
import { reportRefused } from '../../connection/packet-authorization.js';
import type { PeerAddress } from '../../network/transport/transport.js';
import type { PublishPacket, SubscriptionRequest } from '../../protocol/packets.js';
import type { DeliveredMessage, DeliveryChange } from '../../sessions/delivery/in-process-message-types.js';
import type { SessionPort } from '../../sessions/delivery/session-connection-interface.js';
import type { ActiveHandlers } from './active-handlers.js';
import { checkForward, checkPublish, checkSubscribe, isExempt } from './authorize-hooks.js';
import { Client, type ClientOwner } from './client.js';
import { ClientLifecycle } from './client-lifecycle.js';
import { DEFAULT_HANDLERS } from './default-handlers.js';
import { placeholderSocket } from './placeholder-socket.js';
import { pluginOf } from './plugin-context.js';
import type { WillReviewer } from './will-reviewer.js';

export interface ExtensionDeps extends Omit<HookRunnerDeps, 'hooks'> {
  readonly connections: Pick<
    ConnectionDeps,
    'authenticate' | 'authorizer' | 'denialCause' | 'denials' | 'limitReporter'
  >;
  /** The clients that handle() has created. The key is the address object of the client's transport. */
  readonly handled: WeakMap<PeerAddress, Client>;
  readonly clients: WeakMap<ClientIdentity, Client>;
  readonly wills: WillReviewer;
}

const HANDLERS = { publish: 'authorizePublish', subscribe: 'authorizeSubscribe' } as const;

export class ConnectionAdapter implements Extension {
  readonly #owner: ClientOwner;
  readonly #active: ActiveHandlers;
  readonly #isStandalone: boolean;
  readonly #deps: ExtensionDeps;
  readonly #hooks: HookRunner;

  constructor(owner: ClientOwner, deps: ExtensionDeps) {
    const { clients, clock, logger, timeoutMs } = deps;
    this.#owner = owner;
    this.#active = owner.active;
    this.#isStandalone = owner.isStandalone;
    this.#deps = deps;
    const hooks: HookRunnerDeps['hooks'] = {
      onSubscribe: (request, identity) => {
        const client = clients.get(identity);
        return client === undefined ? 'deny' : checkSubscribe(client, request);
      },
      onDeliver: (message, identity, delivery) =>
        checkForward(owner, clients.get(identity), message, delivery?.retain === true),
    };
    this.#hooks = new HookRunner({ hooks, clock, logger, timeoutMs });
  }

  track(connection: ExtendedConnection): ClientLifecycle {
    const { handled, clients, connections } = this.#deps;
    const client = handled.get(connection.peer) ?? this.#newClient(connection.peer);
    clients.set(connection, client);
    client.installForwardHandler = () => {
      client.installForwardHandler = () => {};
      connection.maySend = this.#hooks.maySendAfter(connection);
    };
    client.explainDenial = (request, why) => connections.denialCause.explain(connection, request, why);
    client.reportWithheld = (topic, reason) =>
      connections.limitReporter.events.add('refused', {
        client: client.id,
        user: client.username,
        topic,
        action: 'receive',
        reason,
      });
    if (!this.#isStandalone)
      client.maySubscribe = (request) => connections.authorizer.maySubscribe(connection, request);
    return new ClientLifecycle(client, connection, connections.authenticate, this.#deps.wills);
  }

  #newClient(peer: PeerAddress): Client {
    const { address: ipAddress, port } = peer;
    const client: Client = new Client(
      this.#owner,
      placeholderSocket(peer, () => client.close()),
    );
    client.hasPlaceholder = true;
    return Object.assign(client, { connDetails: { ipAddress, port, ipFamily: ipAddress.includes(':') ? 6 : 4 } });
  }

  onEarlyEnd(peer: PeerAddress, error: Error | undefined): void {
    const client = this.#deps.handled.get(peer) ?? (error && this.#newClient(peer));
    client?.end();
    client?.emitFailure(error);
  }

  pluginsFor(action: DeniedRequest['action']): string | undefined {
    return pluginOf.get(this.#owner[HANDLERS[action]]);
  }

  get seesPublish(): boolean {
    return this.#active.checksMessages || this.#active.observesMessages || this.#isStandalone;
  }

  publish(port: SessionPort, packet: PublishPacket, authorize: Authorize<PublishPacket>): Checked<PublishPacket> {
    const checked = this.#checkMessage(port, packet, authorize);
    if (!this.#active.observesMessages) return checked;
    return andThen(checked, (allowed) => {
      if (allowed.topicName.startsWith('$')) this.#owner.onUnobserved(this.#deps.clients.get(port), allowed);
      return allowed;
    });
  }

  /** The handler gets a client, because many handlers allow whatever has none. */
  reply(identity: ClientIdentity, packet: PublishPacket, authorize: Authorize<PublishPacket>): Checked<PublishPacket> {
    if (!this.#owner.hasHandler('authorizePublish')) return authorize(packet);
    const client = this.#newClient(identity.peer);
    client.id = identity.clientId;
    this.#deps.clients.set(identity, client);
    const handled = andThen(authorize(packet), (allowed) => this.#callAuthorizePublish(identity, allowed));
    return this.#recheck(identity, { action: 'publish', request: packet, handled }, authorize);
  }

  async will(port: SessionPort, packet: PublishPacket, authorize: Authorize<PublishPacket>): Promise<WillVerdict> {
    const client = this.#deps.clients.get(port);
    const asHook = (invoke: () => unknown) => this.#hooks.publish(port, packet, invoke);
    const will = await (this.#isStandalone && client
      ? this.#deps.wills.atConnect(client, packet, { authorize, asHook })
      : this.#checkMessage(port, packet, authorize));
    if (typeof will !== 'string' && client?.willSettings) client.willSettings.topicName = will.topicName;
    return will;
  }

  #checkMessage(port: SessionPort, packet: PublishPacket, authorize: Authorize<PublishPacket>): Checked<PublishPacket> {
    if (this.#isStandalone) return andThen(this.#callAuthorizePublish(port, packet), authorize);
    if (!this.#active.checksMessages || !clientKind(port.clientId).needsAuthorization) return authorize(packet);
    const allowed = authorize(packet);
    const handled =
      allowed === packet
        ? this.#callAuthorizePublish(port, packet)
        : andThen(allowed, (one) => this.#callAuthorizePublish(port, one));
    if (handled === packet) return packet; // the common case needs no closure
    return this.#recheck(port, { action: 'publish', request: packet, handled }, authorize);
  }

  #callAuthorizePublish(port: ClientIdentity, packet: PublishPacket): Checked<PublishPacket> {
    const client = this.#deps.clients.get(port);
    if (client === undefined) return 'deny';
    const { publishing } = client;
    const { handlers } = this.#active;
    const isDefault = !this.#isStandalone && handlers.authorizePublish === DEFAULT_HANDLERS.authorizePublish;
    if (isDefault && publishing === undefined) return packet;
    let invoke: () => unknown;
    try {
      const answer =
        publishing?.then(() => checkPublish(client, packet, handlers)) ?? checkPublish(client, packet, handlers);
      if (answer === 'allow') return packet;
      invoke = () => answer;
    } catch (error) {
      invoke = () => {
        throw error;
      };
    }
    const outcome = this.#hooks.publish(port, packet, invoke);
    return this.#reportingFailure(port, { action: 'publish', topic: packet.topicName }, outcome);
  }

  get seesDeliver(): boolean {
    return this.#owner.hasHandler('authorizeForward');
  }

  deliver(client: ClientIdentity, message: DeliveredMessage): boolean | DeliveryChange {
    return this.#hooks.deliver(client, message);
  }

  subscribe(
    port: ClientIdentity,
    request: SubscriptionRequest,
    authorize: Authorize<SubscriptionRequest>,
  ): Checked<SubscriptionRequest> {
    const owner = this.#owner;
    if (!owner.hasHandler('authorizeSubscribe') || isExempt(owner, port.clientId)) return authorize(request);
    const handler: Authorize<SubscriptionRequest> = (one) =>
      this.#reportingFailure(port, { action: 'subscribe', topic: one.topicFilter }, this.#hooks.subscribe(port, one));
    if (owner.isStandalone) return andThen(handler(request), authorize);
    const handled = andThen(authorize(request), handler);
    return this.#recheck(port, { action: 'subscribe', request, handled }, authorize);
  }

  /** Authorizes a request again if the handler has modified it. */
  #recheck<Request extends PublishPacket | SubscriptionRequest>(
    port: ClientIdentity,
    { action, request, handled }: Pick<DeniedRequest, 'action'> & { request: Request; handled: Checked<Request> },
    authorize: Authorize<Request>,
  ): Checked<Request> {
    return andThen(handled, (result) => {
      if (Object.entries(result).every(([key, value]) => Reflect.get(request, key) === value)) return result;
      return whenSettled(authorize(result), (outcome) => {
        if (outcome !== 'deny') return;
        const why = `${HANDLERS[action]} changed it to ${topicOf(result)}, which the client may not use`;
        const denied = { action, topic: topicOf(request) };
        this.#deps.connections.denialCause.explain(port, denied, { why: naming(this.pluginsFor(action), why) });
      });
    });
  }

  /** Reports a request that stays undecided because a plug-in has failed. */
  #reportingFailure<Request>(port: ClientIdentity, { action, topic }: DeniedRequest, checked: Checked<Request>) {
    return whenSettled(checked, (outcome) => {
      const failure = outcome === 'undecided' ? this.#deps.clients.get(port)?.lastCall?.failure : undefined;
      if (failure !== undefined)
        reportRefused(this.#deps.connections, port, { ...failure, action, topic, why: () => failure.why });
    });
  }
}

const topicOf = (request: PublishPacket | SubscriptionRequest): string =>
  'topicName' in request ? request.topicName : request.topicFilter;

/** Passes the request to `next`, unless it was refused. */
function andThen<Request extends object>(checked: Checked<Request>, next: Authorize<Request>): Checked<Request> {
  if (checked instanceof Promise) return checked.then((settled) => andThen(settled, next));
  return typeof checked === 'string' ? checked : next(checked);
}

/** Shows the outcome to `observe`, and returns it unchanged. */
function whenSettled<Request>(checked: Checked<Request>, observe: (outcome: unknown) => void): Checked<Request> {
  if (checked instanceof Promise) return checked.then((settled) => whenSettled(settled, observe));
  observe(checked);
  return checked;
}
