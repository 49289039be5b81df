import {
  ResponderBuilder,
  ServerInterceptingCall,
  type ServerInterceptor,
  ServerListenerBuilder,
  status,
} from '@grpc/grpc-js';
import { bearerCheck } from './bearer-check.js';

/**
 * Returns an interceptor that requires a shared secret, except for calls to open paths. A call sends it as
 * `authorization: Bearer <secret>`, or as `token: <secret>` like etcd clients. A call without it fails with
 * UNAUTHENTICATED before any message is read, and is reported to `onRefused`.
 *
 * @internal
 */
export function requireSecret(
  secrets: string | readonly string[],
  openPaths: ReadonlySet<string>,
  onRefused: (caller: string, reason: string) => void,
): ServerInterceptor {
  const isAuthorized = bearerCheck([secrets].flat());
  return (method, call) => {
    if (openPaths.has(method.path)) return new ServerInterceptingCall(call);
    const listener = new ServerListenerBuilder()
      .withOnReceiveMetadata((metadata, next) => {
        const [token] = metadata.get('token');
        const given = metadata.get('authorization')[0] ?? (token === undefined ? undefined : `Bearer ${token}`);
        if (isAuthorized(given)) return next(metadata);
        const details = given === undefined ? MISSING : WRONG;
        onRefused(call.getPeer(), details);
        call.sendStatus({ code: status.UNAUTHENTICATED, details });
      })
      .build();
    const responder = new ResponderBuilder().withStart((next) => next(listener)).build();
    return new ServerInterceptingCall(call, responder);
  };
}

const MISSING =
  "the shared secret is missing: set the same grpc.secret on the calling node, or run the command as the server's user, or with the server's --config or ROBUSTMQ_GRPC__SECRET";
const WRONG = 'the shared secret is wrong: grpc.secret must be the same on every node';
