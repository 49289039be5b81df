// Connects an aedes instance to the connections of a broker.

import type { ClientIdentity } from '../access/authorizer.js';
import type { Authorize, Checked, Extension } from '../connection/aedes-extension-point.js';
import type { ConnectionDeps } from '../connection/connection-deps.js';
import { HookRunner, type HookRunnerDeps } from '../connection/hook-runner.js';
import type { PeerAddress } from '../transport/transport.js';
import { andThen, betweenRules, hooksFor, isExempt } from './authorize-hooks.js';
import { Client, type ClientOwner } from './client.js';
import { ClientLifecycle } from './client-lifecycle.js';
import { placeholderSocket } from './placeholder-socket.js';

export interface ExtensionDeps
  extends Omit<HookRunnerDeps, 'hooks'>,
    Pick<ConnectionDeps, 'authenticate' | 'permission'> {
  /** The clients that handle() has created. The key is the address object of the client's transport. */
  readonly handled: WeakMap<PeerAddress, Client>;
  readonly clients: WeakMap<ClientIdentity, Client>;
}

export function extensionFor(
  owner: ClientOwner,
  { handled, clients, authenticate, permission, ...deps }: ExtensionDeps,
): Extension {
  const hooks = new HookRunner({ ...deps, hooks: hooksFor(owner, (identity) => clients.get(identity)) });
  const newClient = (peer: PeerAddress): Client => {
    const { address: ipAddress, port } = peer;
    const client: Client = new Client(
      owner,
      placeholderSocket(peer, () => client.close()),
    );
    client.hasPlaceholder = true;
    return Object.assign(client, { connDetails: { ipAddress, port, ipFamily: ipAddress.includes(':') ? 6 : 4 } });
  };
  const inOrder = <Request extends object>(
    request: Request,
    authorize: Authorize<Request>,
    handler: Authorize<Request>,
  ): Checked<Request> =>
    owner.isStandalone ? andThen(handler(request), authorize) : betweenRules(request, authorize, handler);
  const checksMessages = ({ clientId }: ClientIdentity): boolean =>
    owner.isStandalone ||
    ((owner.hasHandler('authorizePublish') || owner.hasHandler('published')) && !isExempt(owner, clientId));
  return {
    track: (connection) => {
      const client = handled.get(connection.peer) ?? newClient(connection.peer);
      clients.set(connection, client);
      client.installForwardHandler = () => {
        client.installForwardHandler = () => {};
        connection.maySend = hooks.maySendAfter(connection);
      };
      if (!owner.isStandalone) client.maySubscribe = (request) => permission.maySubscribe(connection, request);
      return new ClientLifecycle(client, connection, authenticate);
    },
    onEarlyEnd: (peer, error) => {
      const client = handled.get(peer) ?? (error && newClient(peer));
      client?.end();
      client?.emitFailure(error);
    },
    publish: (port, packet, authorize) => {
      const checked = checksMessages(port)
        ? inOrder(packet, authorize, (one) => hooks.publish(port, one))
        : authorize(packet);
      return andThen(checked, (allowed) => {
        owner.onAllowed(clients.get(port), allowed);
        return allowed;
      });
    },
    // A standalone instance checks wills in its authorizer.
    will: (port, packet, authorize) =>
      !owner.isStandalone && checksMessages(port)
        ? betweenRules(packet, authorize, (one) => hooks.publish(port, one))
        : authorize(packet),
    subscribe: (port, request, authorize) =>
      owner.hasHandler('authorizeSubscribe') && !isExempt(owner, port.clientId)
        ? inOrder(request, authorize, (one) => hooks.subscribe(port, one))
        : authorize(request),
  };
}
