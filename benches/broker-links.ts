import { poll } from './processes.js';

/** Rejects if a node keeps a direct link to a peer, which is not the default. */
export function expectGrpcLinks(httpPort: number): Promise<void> {
  return poll(
    'gRPC links between the brokers',
    async () => {
      const response = await fetch(`http://127.0.0.1:${httpPort}/metrics`);
      return response.ok && !/^mqtt_cluster_grpc_link\{.* 0$/m.test(await response.text());
    },
    500,
  );
}
