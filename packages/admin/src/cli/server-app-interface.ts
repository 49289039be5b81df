import type { AppIdentity, Node } from '@robustmq/roles';

/** A server application, such as robust-server. */
export interface App extends AppIdentity {
  readonly summary: string;
  /** Settings that define this app and override the configuration, such as `{ roles: ['meta'] }`. */
  readonly fixed?: Readonly<Record<string, unknown>>;
  /** Starts all components in order. Resolves when the node is ready. */
  readonly serve: (node: Node) => Promise<void>;
}
