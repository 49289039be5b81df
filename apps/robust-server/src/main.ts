// robust-server: the metadata service, journal and MQTT broker in one process. The `roles` setting selects which run.

import { runApp } from '@robustmq/admin';
import type { Page } from '@robustmq/roles';

// Injected by the bundler.
declare const __ROBUSTMQ_VERSION__: string;
declare const __ROBUSTMQ_PAGES__: readonly Page[];

await runApp(
  {
    name: 'robust-server',
    summary: 'RobustMQ: an MQTT broker with durable, replicated message storage.',
    version: __ROBUSTMQ_VERSION__,
    pages: __ROBUSTMQ_PAGES__,
    serve: async (node) => (await import('./serve.js')).serve(node),
  },
  process.argv.slice(2),
);
