// Tells an operator why a group's queue drops messages, or runs fewer jobs than expected.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { GroupMember } from '../../sessions/delivery/share-group-member.js';
import { type JobMemory, SHORT_OF_JOB_MEMORY } from '../jobs/job-memory.js';

interface QueueWarningsDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly jobMemory: Pick<JobMemory, 'isFull'>;
}

interface QueueCondition {
  readonly droppedAtQoS0: number;
  /** The number of dead letters that wait because storage has refused one. */
  readonly waitingLetters: number;
  readonly isScheduleFull: boolean;
  readonly members: readonly GroupMember[];
  readonly inflightMax: number | undefined;
  isAtInflightMax(member: GroupMember): boolean;
}

export class QueueWarnings {
  readonly #group: string;
  /** The node's limit on the jobs that wait for a retry or a dead letter. */
  readonly #scheduledMax: number;
  readonly #deps: QueueWarningsDeps;
  /** Why storage last refused a dead letter. */
  #letterRefusal = '';
  #log: RateLimitedLog | undefined;

  constructor(group: string, scheduledMax: number, deps: QueueWarningsDeps) {
    this.#group = group;
    this.#scheduledMax = scheduledMax;
    this.#deps = deps;
  }

  onLetterRefused(error: unknown): void {
    this.#letterRefusal = errorMessage(error);
  }

  logFullSchedule(): void {
    const { clock, logger } = this.#deps;
    this.#log ??= new RateLimitedLog(clock, logger, { level: 'warn', linesMax: 1, windowMs: 60_000 });
    this.#log.log({}, () => this.#describeFullSchedule());
  }

  /** Returns the warnings that apply now. */
  list(condition: QueueCondition): string[] {
    const { droppedAtQoS0, waitingLetters, isScheduleFull } = condition;
    const group = this.#group;
    const warnings: string[] = [];
    if (droppedAtQoS0 > 0)
      warnings.push(
        `The queue ${group} cannot keep QoS 0 messages, and has dropped ${droppedAtQoS0}. Publish jobs at QoS 1.`,
      );
    if (waitingLetters > 0)
      warnings.push(
        `The queue ${group} keeps ${waitingLetters} failed jobs in its backlog until their dead letters can be stored: ${this.#letterRefusal}.`,
      );
    if (isScheduleFull) warnings.push(this.#describeFullSchedule());
    const why = this.#whyBelowConcurrency(condition);
    if (why !== undefined)
      warnings.push(`The workers of the queue ${group} run fewer jobs than their concurrency, because ${why}.`);
    return warnings;
  }

  #describeFullSchedule(): string {
    return `The queue ${this.#group} starts no new jobs, because ${this.#scheduledMax} jobs of all queues wait for a retry, behind one or for their dead letter. Fix the cause of the failures, or lower max_deliveries or retry_delay. If mqtt.limits.max_node_queued_size is below 256 MiB, as on a small machine, raising it allows more.`;
  }

  #whyBelowConcurrency({ members, inflightMax, isAtInflightMax }: QueueCondition): string | undefined {
    const workers = members.filter(({ worker }) => worker);
    if (workers.some((one) => !isAtInflightMax(one) && !one.canTakeMessage) && this.#deps.jobMemory.isFull)
      return SHORT_OF_JOB_MEMORY;
    const limit = inflightMax ?? Number.POSITIVE_INFINITY;
    return workers.some(({ worker }) => (worker?.concurrency ?? 0) > limit)
      ? `its max_inflight is ${limit}`
      : undefined;
  }
}
