// broker-only: an MQTT broker that connects to the metadata service over gRPC. Unless `roles` is set, it stores messages
// on its own disk if no other node has the journal role.

import { runApp } from '@robustmq/admin';
import type { Page } from '@robustmq/roles';

// Injected by the bundler.
declare const __ROBUSTMQ_VERSION__: string;
declare const __BROKER_ONLY_PAGES__: readonly Page[];

await runApp(
  {
    name: 'broker-only',
    summary:
      'The RobustMQ MQTT broker without the metadata service, to which it connects through --join or meta.peers. Unless roles is set, it stores messages itself if no other node has the journal role.',
    version: __ROBUSTMQ_VERSION__,
    pages: __BROKER_ONLY_PAGES__,
    supportedRoles: ['broker', 'journal'],
    serve: async (node) => (await import('./serve.js')).serve(node),
  },
  process.argv.slice(2),
);
