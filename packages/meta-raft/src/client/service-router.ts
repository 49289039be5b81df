import {
  type MethodDefinition,
  type Server,
  type ServiceDefinition,
  status,
  type UntypedHandleCall,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js';
import { assert } from '@robustmq/stdx/assert';

/**
 * Routes the calls of a gRPC server to services that are mounted later. Until then, a call fails with UNAVAILABLE.
 *
 * @internal
 */
export class ServiceRouter {
  readonly #server: Server;
  readonly #declared: ReadonlySet<ServiceDefinition>;
  readonly #activity: (() => string | undefined) | undefined;
  /** Method handlers by path. */
  readonly #handlers = new Map<string, UntypedHandleCall>();

  /** `activity` describes what the node is doing, for calls to a service that is not mounted yet. */
  constructor(server: Server, services: readonly ServiceDefinition[], activity?: () => string | undefined) {
    this.#server = server;
    this.#declared = new Set(services);
    this.#activity = activity;
    for (const definition of this.#declared) this.#declare(definition);
  }

  mount(definition: ServiceDefinition, implementation: UntypedServiceImplementation): void {
    assert(this.#declared.has(definition), 'a service is declared when the server starts, and mounted later');
    for (const [name, method] of Object.entries(definition)) {
      const handler = implementation[name];
      assert(handler, 'each method of a service is implemented', method.path);
      this.#handlers.set(method.path, handler.bind(implementation) as UntypedHandleCall); // bind() preserves the type
    }
  }

  #declare(definition: ServiceDefinition): void {
    const forwarders: Record<string, UntypedHandleCall> = {};
    for (const [name, method] of Object.entries(definition)) forwarders[name] = this.#forwarder(method);
    this.#server.addService(definition, forwarders);
  }

  #forwarder({ path, responseStream }: MethodDefinition<unknown, unknown>): UntypedHandleCall {
    const forward = (call: RefusableCall, callback: (refusal: Refusal) => void) => {
      // all four handler types accept these two arguments
      const handler = this.#handlers.get(path) as ((call: unknown, callback: unknown) => void) | undefined;
      if (handler) return handler(call, callback);
      // Clients treat UNIMPLEMENTED as permanent and would not retry.
      const refusal = { code: status.UNAVAILABLE, details: this.#activity?.() ?? 'starting' };
      if (responseStream) call.emit('error', refusal);
      else callback(refusal);
    };
    return forward as unknown as UntypedHandleCall; // matches all four handler types of grpc-js
  }
}

interface Refusal {
  readonly code: status;
  readonly details: string;
}

interface RefusableCall {
  emit(event: 'error', refusal: Refusal): boolean;
}
