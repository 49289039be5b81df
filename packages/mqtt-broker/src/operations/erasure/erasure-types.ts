// What the callers of an erasure see: the HTTP API, an embedding application and the simulation.

/** The messages to erase. The times are those of local acceptance, in Unix milliseconds. */
export interface ErasureSelection {
  readonly topicFilter: string;
  /** Inclusive. */
  readonly afterMs?: number | undefined;
  /** Exclusive. */
  readonly beforeMs?: number | undefined;
}

/** A selection whose end is fixed, so that no later message is erased. It can be sent as JSON. */
export interface ErasurePlan extends ErasureSelection {
  /** At most the time at which the plan was made. A repeated run passes it on, and so erases nothing newer. */
  readonly beforeMs: number;
  /** The time at which the plan was made. A stored message with a later timestamp counts as accepted just before it. */
  readonly plannedAtMs: number;
  /** The shards that may hold a match. At or above `end`, only the copies of matches are erased. */
  readonly ends: readonly { readonly shard: string; readonly end: number }[];
}

/** A place in which messages are stored. */
export interface ErasedPlace {
  /** `log` is the log that sessions and queues share. `groupBacklogs` are messages that share groups had in memory. */
  readonly kind: 'stream' | 'log' | 'retained' | 'delayed' | 'deadLetters' | 'groupBacklogs';
  /** The name of the stream, or else of the shard. */
  readonly name: string;
  /** The matches. Delivered messages that are only waiting for their file to be deleted are erased, but not counted. */
  readonly messages: number;
  /** The size of the files that are rewritten, which the next backup copies again. */
  readonly rewrittenBytes: number;
}

/** What an erasure has erased, or would erase. */
export interface ErasureReport {
  readonly places: readonly ErasedPlace[];
  /** The Sparkplug births that match, but are kept with their certificates, because other data needs them. */
  readonly keptBirths: {
    /** The stored births and certificates. */
    readonly count: number;
    /** The topics of the births, at most 100. */
    readonly topics: readonly string[];
  };
  /**
   * The matching delayed messages that have become due since `before`. They are published as later messages, which only
   * another erasure, without `before`, removes. Storage in memory does not count them.
   */
  readonly dueMessages: number;
}

export interface ErasurePartRequest {
  readonly plan: ErasurePlan;
  /** Only counts, and changes nothing. */
  readonly dryRun: boolean;
  /** From the previous part. Any broker can continue a run. */
  readonly cursor?: string | undefined;
}

export interface ErasurePart {
  /** Undefined when the run is complete. */
  readonly cursor: string | undefined;
  /** The totals of all parts so far. */
  readonly report: ErasureReport;
  /** The share of the work that is done, from 0 to 1. */
  readonly progress: number;
}

/** A step that every broker takes. After `forget`, a node must also drop the pages that its other listeners cache. */
export interface ErasureStep {
  readonly kind: 'check' | 'settle' | 'forget';
  /** Only brokers read it. */
  readonly request: string;
}

/** Calls takeStep() on every broker, including this one. The erasure fails unless all listed brokers have responded. */
export type AskBrokers = (step: ErasureStep) => Promise<{
  readonly answers: readonly { readonly response: string }[];
  readonly missing: readonly { readonly node: number; readonly reason: string }[];
}>;

/** Erases messages by topic filter. A run keeps no state in the broker between its parts. */
export interface Erasure {
  /**
   * Selects the shards and fixes their ends. Changes nothing. Errors: INVALID_ARGUMENT, TOPIC_FILTER_INVALID,
   * ERASURE_REFUSED.
   */
  plan(selection: ErasureSelection, askBrokers: AskBrokers): Promise<ErasurePlan>;
  /**
   * Does one bounded part of a run. The first part repeats the checks of plan(). Errors: INVALID_ARGUMENT,
   * TOPIC_FILTER_INVALID, ERASURE_REFUSED (nothing has changed), ERASURE_INTERRUPTED (each match is whole or erased).
   */
  runPart(request: ErasurePartRequest, askBrokers: AskBrokers): Promise<ErasurePart>;
  /** Takes this broker's part in a step, within 20 seconds. Errors: INVALID_ARGUMENT, ERASURE_INTERRUPTED. */
  takeStep(step: ErasureStep): Promise<string>;
}
