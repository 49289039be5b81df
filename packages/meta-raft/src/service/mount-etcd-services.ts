import type { ServiceDefinition, UntypedHandleCall, UntypedServiceImplementation } from '@grpc/grpc-js';
import { assert } from '@robustmq/stdx/assert';
import { GROUP_KEY } from '../client/grpc-metadata-keys.js';
import { toRpcFailure } from '../client/rpc-status.js';
import { GROUP_IDS, type GroupId, isGroupName } from '../driver/group-id.js';
import { MetaError } from '../errors.js';
import {
  AuthService,
  ClusterService,
  KVService,
  LeaseService,
  MaintenanceService,
  type WatchServer,
  WatchService,
} from '../gen/etcdserverpb/rpc.js';
import { createAuthService } from './etcd-auth-api.js';
import { createKvService } from './etcd-kv-api.js';
import { createLeaseService } from './etcd-lease-api.js';
import { createMaintenanceService } from './etcd-maintenance-api.js';
import { createMemberApi } from './etcd-member-api.js';
import type { AnyHandler } from './require-cluster.js';
import { requiringLeader } from './require-leader.js';
import type { ServiceContext } from './service-context.js';
import { WatchStream } from './watch-stream.js';

/** Adds a service to a grpc.Server or a wrapper around one. */
export type MountService = <Service extends UntypedServiceImplementation>(
  definition: ServiceDefinition<Service>,
  implementation: Service,
) => void;

/** The services of the etcd v3 API, for servers that must declare them in advance. */
export const ETCD_SERVICES: readonly ServiceDefinition[] = [
  KVService,
  WatchService,
  LeaseService,
  ClusterService,
  MaintenanceService,
  AuthService,
];

const FIRST_GROUP = 'metadata';

export function mountEtcdServices(context: ServiceContext, mount: MountService): void {
  mountEtcdGroups(new Map([[FIRST_GROUP, context]]), mount);
}

/** Mounts the services. Each call is routed to the group named in its metadata. */
export function mountEtcdGroups(contexts: ReadonlyMap<string, ServiceContext>, mount: MountService): void {
  const put = (definition: ServiceDefinition, create: (context: ServiceContext) => UntypedServiceImplementation) => {
    const served = [...contexts].map(([name, context]) => [name, requiringLeader(context, create(context))] as const);
    mount(definition, byGroup(new Map(served)));
  };
  put(KVService, (context) => ({ ...createKvService(context) }));
  put(WatchService, (context) => {
    const watch: WatchServer['watch'] = (stream) => new WatchStream(context, stream).start();
    return { watch };
  });
  put(LeaseService, (context) => ({ ...createLeaseService(context) }));
  put(ClusterService, (context) => ({ ...createMemberApi(context) }));
  // Clients that name no group, such as etcdctl, get a snapshot of all groups.
  const all = [...contexts].map(([name, context]) => ({ group: idOf(name), context }));
  put(MaintenanceService, (context) => {
    const groups = all[0]?.context === context ? all : all.filter((one) => one.context === context);
    return { ...createMaintenanceService(context, groups) };
  });
  put(AuthService, (context) => ({ ...createAuthService(context) }));
}

function idOf(name: string): GroupId {
  assert(isGroupName(name), 'a served group has an id');
  return GROUP_IDS[name];
}

function byGroup(groups: ReadonlyMap<string, UntypedServiceImplementation>): UntypedServiceImplementation {
  const dispatched: UntypedServiceImplementation = {};
  for (const method of Object.keys(groups.get(FIRST_GROUP) ?? {})) {
    const dispatch: AnyHandler = (call, callback) => {
      const name = call.metadata.get(GROUP_KEY)[0]?.toString() ?? FIRST_GROUP;
      // grpc-js passes every handler a call, plus a callback if the response is unary.
      const handler = groups.get(name)?.[method] as AnyHandler | undefined;
      if (handler) return handler(call, callback);
      const failure = toRpcFailure(new MetaError('NOT_SUPPORTED', `This node has no group "${name}" (${GROUP_KEY}).`));
      return callback ? callback(failure) : void call.emit('error', failure);
    };
    dispatched[method] = dispatch as unknown as UntypedHandleCall; // as above
  }
  return dispatched;
}
