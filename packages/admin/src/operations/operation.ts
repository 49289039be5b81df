// An administrative operation. It exists once: the HTTP API and the commands only parse its input and format its
// output. run-operation.ts is its only caller.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Precondition } from '@robustmq/mqtt-broker/access';
import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import type { Config } from '@robustmq/node-runtime';
import type { Node } from '@robustmq/roles';
import type { Clock } from '@robustmq/stdx/clock';
import * as z from 'zod';
import { type Method, Preview, Result, Role } from '../api-schemas/index.js';
import type { PayloadReader } from '../peer-queries/inspection-query-schemas.js';
import type { PeerQueryFanOut } from '../peer-queries/peer-query-fan-out.js';
import type { AuditKind } from './audit-log.js';

export interface Caller {
  /** The name for the audit log: a user, an API token, or the system user of a command. */
  readonly name: string;
  readonly role: Role;
  /** Set for a user who has logged in with an MQTT password, and so has access rules. */
  readonly username?: string | undefined;
  /** The remote address, or the host name of a command. */
  readonly address: string;
}

export const hasRole = (caller: Pick<Caller, 'role'>, role: Role): boolean =>
  Role.options.indexOf(caller.role) >= Role.options.indexOf(role);

/** For the queries whose results can quote a payload. */
export const payloadReaderOf = (caller: Caller): PayloadReader | undefined =>
  hasRole(caller, 'read') ? { username: caller.username } : undefined;

interface MetadataServices {
  /** The name of the running program, for suggested commands. */
  readonly program: string;
  readonly clock: Clock;
  /** Returns the configuration, including reloaded settings. */
  readonly config: () => Config;
  /** For a command, whose own settings lack those that are stored in the cluster. Errors: MetaError. */
  readonly storedConfig?: () => Promise<Config>;
  /** Errors: UNAVAILABLE. */
  readonly meta: () => Promise<MetaClient>;
}

interface ClusterServices extends MetadataServices {
  readonly cluster: PeerQueryFanOut;
}

interface NodeServices extends ClusterServices {
  readonly node: Node;
  /** Errors: UNAVAILABLE. */
  readonly broker: () => RunningBroker;
}

/** What an operation uses. Each level includes those before it. Only `node` requires the process of a server. */
export type Needs = 'metadata' | 'cluster' | 'node';

export type Services<Level extends Needs> = {
  metadata: MetadataServices;
  cluster: ClusterServices;
  node: NodeServices;
}[Level];

export type Context<Level extends Needs> = Services<Level> & {
  readonly caller: Caller;
  /** The caller's condition, for an operation with `hasRevision`. Errors: PRECONDITION_FAILED. */
  readonly precondition: Precondition;
  /**
   * Writes an audit entry at once, for an effect that may be interrupted or that ends the process. Never rejects: a
   * failure becomes a warning of the result.
   */
  readonly audit: (what: string, kind?: AuditKind) => Promise<void>;
  /** Writes an audit entry for an effect that must not happen without one. Errors: UNAVAILABLE; MetaError. */
  readonly auditFirst: (what: string) => Promise<void>;
};

/** The output of an operation that returns a file. */
export const Download = z.custom<{
  readonly filename: string;
  readonly content: AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
}>();
export type Download = z.infer<typeof Download>;

export interface Operation<
  Level extends Needs = Needs,
  Input extends z.ZodType = z.ZodType,
  Output extends z.ZodType<object> = z.ZodType<object>,
  PreviewOutput extends z.ZodType<Preview> = z.ZodType<Preview>,
> {
  readonly summary: string;
  readonly method: Method;
  /** The path under /api/v2. A segment such as `{clientId}` is a field of the input. */
  readonly path: string;
  /** The status of a successful response, if not 200. */
  readonly status?: 201 | 202;
  /** The schema of an output with `replaced: true`, which has the status 200. */
  readonly replacedOutput?: z.ZodType;
  /**
   * Whether the path names an item with a revision. A GET returns it as `revision`. A change and its preview must
   * apply `precondition` of their context.
   */
  readonly hasRevision?: boolean;
  /** Replaces the default limit on the fields, objects and lists of an HTTP body. */
  readonly bodyFieldsMax?: number;
  /** The minimum role. */
  readonly role: Role;
  readonly needs: Level;
  /** A strict object without transforms. The router converts the text of a URL to its numbers, booleans and lists. */
  readonly input: Input;
  readonly output: Output;
  readonly previewOutput: PreviewOutput;
  run(input: z.output<Input>, context: Context<Level>): Promise<z.output<NoInfer<Output>>>;
  /**
   * Required for every change. Returns the audit entry, a sentence without a subject, or undefined if nothing changed
   * or `run` has written the entry.
   */
  audit?(input: z.output<Input>, output: z.output<Output>): string | undefined;
  /** Required if the operation can destroy data. It changes nothing, and fails where `run` would refuse. */
  preview?(input: z.output<Input>, context: Context<Level>): Promise<Omit<z.output<NoInfer<PreviewOutput>>, 'dryRun'>>;
}

/** Returns the settings that are in force. Errors: MetaError. */
export const settingsOf = async ({ config, storedConfig }: Services<'metadata'>): Promise<Config> =>
  (await storedConfig?.()) ?? config();

export const mqttSettingsOf = async (services: Services<'metadata'>): Promise<Config['mqtt']> =>
  (await settingsOf(services)).mqtt;

export const NO_INPUT = z.strictObject({});

/** By default, an operation takes no fields and returns a Result. */
export function defineOperation<
  Level extends Needs,
  Input extends z.ZodType = typeof NO_INPUT,
  Output extends z.ZodType<object> = typeof Result,
  PreviewOutput extends z.ZodType<Preview> = typeof Preview,
>(
  definition: Omit<Operation<Level, Input, Output, PreviewOutput>, 'input' | 'output' | 'previewOutput'> & {
    readonly input?: Input;
    readonly output?: Output;
    readonly previewOutput?: PreviewOutput;
  },
) {
  const operation: object = { input: NO_INPUT, output: Result, previewOutput: Preview, ...definition };
  return operation as Operation<Level, Input, Output, PreviewOutput>; // the defaults of the type parameters
}
