// The client through which commands run operations. With `--url` it uses the HTTP API, and otherwise the local node.

import { RuntimeError } from '@robustmq/node-runtime';
import { isNotServing, type ServerStatus, type Terminal } from '@robustmq/roles';
import type { z } from 'zod';
import type { ErrorCode, ProblemDetails, Result, UnreachableNode } from '../api-schemas/index.js';
import type { Reports } from '../http-api/node-reports.js';
import { isAuditWarning } from '../operations/audit-warning.js';
import type { Operation } from '../operations/operation.js';

export interface Transport {
  /** Returns the output or the preview. Errors: OperationFailed; NO_ANSWER; MetaError. */
  run(operation: Operation, input: unknown, dryRun: boolean): Promise<object>;
  /** Returns the body of a top-level route. Errors: NO_ANSWER. */
  report(name: 'brokers' | 'clients', matching: string): Promise<object>;
  status(): Promise<ServerStatus>;
}

/** The timeouts of an operation on a server. A change may wait for a lease to expire or for an election. */
export const timeoutOf = ({ method }: Pick<Operation, 'method'>): number => (method === 'GET' ? 15_000 : 120_000);

type Input<Of extends Operation> = z.input<Of['input']>;
type Output<Of extends Operation> = z.output<Of['output']>;

/** Ends a command with `--dry-run` at its first change. */
export class DryRunEnded extends Error {
  readonly preview: z.output<Operation['previewOutput']>;

  constructor(preview: DryRunEnded['preview']) {
    super('a dry run changes nothing');
    this.preview = preview;
  }
}

/** What a node holds, by the first segment of an operation's path. */
const HELD: Readonly<Record<string, string>> = {
  clients: 'clients and sessions',
  configs: 'settings',
  diagnosis: 'state and events',
  events: 'events',
  'live-messages': 'messages',
  publish: 'subscribers',
  queues: 'workers and jobs',
  quotas: 'accounts',
  sessions: 'sessions',
  'share-groups': 'group members and backlogs',
  topics: 'topics',
  traces: 'packets',
};

/**
 * Names the nodes that are missing from a response before it returns that response, so that no result is printed
 * without this line above it. The responses are not validated. Errors of all methods: those of Transport.
 */
export class AdminClient {
  readonly #connect: () => Promise<Transport>;
  readonly #terminal: Pick<Terminal, 'confirm' | 'remark'>;
  readonly #isDryRun: boolean;
  #connected: Promise<Transport> | undefined;
  /** The reasons by node. */
  readonly #unreachable = new Map<number, string>();

  constructor(connect: () => Promise<Transport>, terminal: Pick<Terminal, 'confirm' | 'remark'>, isDryRun: boolean) {
    this.#isDryRun = isDryRun;
    this.#connect = connect;
    this.#terminal = terminal;
  }

  /** Whether a response has lacked a node, so that an empty result proves no absence. */
  get isPartial(): boolean {
    return [...this.#unreachable.values()].some((reason) => !isNotServing(reason));
  }

  /** Names each node once. A standby has responded that it serves no clients, so nothing is unknown. */
  announceUnreachable(nodes: readonly UnreachableNode[], held = 'clients and activity'): void {
    for (const { nodeId, reason } of nodes) {
      if (this.#unreachable.has(nodeId)) continue;
      this.#unreachable.set(nodeId, reason);
      const effect = isNotServing(reason) ? '' : `, so its ${held} are unknown`;
      this.#terminal.remark(`node ${nodeId} did not respond${effect}: ${reason}`);
    }
  }

  /** If the operation would destroy data, a terminal shows the loss and asks first. Errors: DECLINED. */
  async call<Of extends Operation>(operation: Of, input: Input<Of>): Promise<Output<Of>> {
    return this.callConfirmed(operation, await this.confirm(operation, input));
  }

  /** Returns the input, limited to what the preview has counted. Errors: DECLINED. */
  async confirm<Of extends Operation>(operation: Of, input: Input<Of>): Promise<Input<Of>> {
    let confirmed = input;
    if (operation.preview !== undefined && !this.#isDryRun)
      await this.#terminal.confirm(async () => {
        const preview = await this.preview(operation, input);
        const { message, wouldDelete, incomplete, warnings = [], confirmWith } = preview;
        confirmed = Object.assign({}, input, confirmWith);
        const isHarmless = Object.keys(wouldDelete).length === 0 && !incomplete && !confirmWith?.['confirmed'];
        return isHarmless ? undefined : [message, ...warnings].join('\n');
      });
    return confirmed;
  }

  /** Like call(), for a command that has obtained the confirmation itself. Errors: DryRunEnded. */
  async callConfirmed<Of extends Operation>(operation: Of, input: Input<Of>): Promise<Output<Of>> {
    if (this.#isDryRun && operation.method !== 'GET') throw new DryRunEnded(await this.preview(operation, input));
    const output: Pick<Result, 'warnings'> = await this.#run(operation, input, { dryRun: false });
    // Any change can have this warning, including one whose command prints no others.
    for (const warning of output.warnings?.filter(isAuditWarning) ?? []) this.#terminal.remark(`warning: ${warning}`);
    return output as Output<Of>; // the API only grows
  }

  async preview<Of extends Operation>(operation: Of, input: Input<Of>): Promise<z.output<Of['previewOutput']>> {
    const preview = await this.#run(operation, input, { dryRun: true });
    return preview as z.output<Of['previewOutput']>; // the API only grows
  }

  /** Reports need neither the metadata nor the cluster's secret. */
  async report<Name extends 'brokers' | 'clients'>(name: Name, matching = ''): Promise<Reports[Name]> {
    const report = (await (await this.#transport()).report(name, matching)) as Reports[Name]; // a report only grows
    const nodes = report.missing.map(({ node, reason }) => ({ nodeId: node, reason }));
    this.announceUnreachable(nodes, name === 'clients' ? 'clients' : 'clients, sessions and bridges');
    return report;
  }

  async status(): Promise<ServerStatus> {
    return (await this.#transport()).status();
  }

  async #run(operation: Operation, input: unknown, { dryRun }: { readonly dryRun: boolean }): Promise<object> {
    const output: { readonly unreachableNodes?: UnreachableNode[] } = await (await this.#transport()).run(
      operation,
      input,
      dryRun,
    );
    // The list of nodes is also polled in order to see a node go, and has an item for each unreachable one.
    if (operation.path !== '/nodes')
      this.announceUnreachable(output.unreachableNodes ?? [], HELD[operation.path.split('/')[1] ?? '']);
    return output;
  }

  #transport(): Promise<Transport> {
    this.#connected ??= this.#connect();
    return this.#connected;
  }
}

const RUNTIME_CODES: Readonly<Partial<Record<ErrorCode, RuntimeError['code']>>> = {
  INVALID_CONFIG: 'CONFIG_INVALID',
  UNAVAILABLE: 'NO_ANSWER',
  NODE_UNAVAILABLE: 'NO_ANSWER',
  INTERNAL_ERROR: 'OPERATION_FAILED',
};

/** The error of an operation, with the exit code of a command. */
export class OperationFailed extends RuntimeError {
  readonly problem: ProblemDetails;

  constructor(problem: ProblemDetails) {
    const { code, status, detail, hint } = problem;
    const refusal = problem.unsafe ? 'NOT_SAFE' : 'USAGE';
    const isDenied = status === 401 || status === 403;
    super(isDenied ? 'ACCESS_DENIED' : (RUNTIME_CODES[code] ?? refusal), hint ? `${detail} ${hint}` : detail);
    this.problem = problem;
  }
}

/** Something other than a RobustMQ server has responded, such as a proxy. */
export class ForeignResponse extends RuntimeError {
  readonly status: number | undefined;

  constructor(url: string, status?: number) {
    super('NO_ANSWER', `the response of ${url} is not from a RobustMQ server${status ? ` (HTTP ${status})` : ''}`);
    this.status = status;
  }
}

export const hasCode = (error: unknown, code: ErrorCode): error is OperationFailed =>
  error instanceof OperationFailed && error.problem.code === code;
