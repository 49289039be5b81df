// Plans and runs erasures. It makes sure that every listed broker takes each step, and turns failures into errors that
// tell whether anything has changed.

import { AssertionFailure } from '@robustmq/stdx/assert';
import { CLOCK_SKEW_MS_MAX } from '@robustmq/stdx/clock-steps';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import { type ListedBroker, supportsFeature } from '../../cluster/broker-list.js';
import type { ClusterFacade } from '../../cluster/cluster-facade.js';
import { check, MqttError } from '../../protocol/errors.js';
import { decodeResponse, type ErasureParticipant, type StepResponse } from './erasure-participant.js';
import { ErasureRun, type ErasureRunDeps } from './erasure-run.js';
import type {
  AskBrokers,
  Erasure,
  ErasurePart,
  ErasurePartRequest,
  ErasurePlan,
  ErasureSelection,
  ErasureStep,
} from './erasure-types.js';
import { filtersOf } from './message-selector.js';
import { findPlaces } from './places.js';
import { checkBackups, checkStorage, inTime, notUpgraded, Obstacle } from './preconditions.js';
import { checkPlan, checkSelection, decodeCursor } from './run-state.js';

interface MessageErasureDeps extends ErasureRunDeps {
  readonly cluster: Pick<ClusterFacade, 'listed'>;
  readonly participant: ErasureParticipant;
}

const CHECK: ErasureStep = { kind: 'check', request: '' };

export class MessageErasure implements Erasure {
  readonly #deps: MessageErasureDeps;

  constructor(deps: MessageErasureDeps) {
    this.#deps = deps;
  }

  async plan(selection: ErasureSelection, askBrokers: AskBrokers): Promise<ErasurePlan> {
    checkSelection(selection);
    const { afterMs = 0, beforeMs = Number.POSITIVE_INFINITY } = selection;
    if (afterMs >= beforeMs)
      throw new MqttError('INVALID_ARGUMENT', 'no message can match: after must be earlier than before');
    return await this.#plan(selection, askBrokers).catch(refuse);
  }

  async #plan({ topicFilter, afterMs, beforeMs }: ErasureSelection, askBrokers: AskBrokers): Promise<ErasurePlan> {
    const { clock, storage, meta, retained } = this.#deps;
    this.#checkBrokers();
    await checkBackups(meta);
    retained.writeDeferred();
    await inTime(clock, 'storing the retained messages', retained.settled());
    const places = await findPlaces(filtersOf(topicFilter), this.#deps);
    const described = await Promise.all(places.map(({ shard }) => storage.describeShard(shard)));
    const ends = described.flatMap(({ shard, end }) => (end > 0 ? { shard, end } : []));
    // The shard of retained messages stands for the default storage, even if all are empty.
    await checkStorage(storage, [retained.id, ...ends.map(({ shard }) => shard)]);
    const plannedAtMs = await this.#latestTime(askBrokers);
    return {
      topicFilter,
      ...(afterMs !== undefined && { afterMs }),
      beforeMs: Math.min(beforeMs ?? plannedAtMs, plannedAtMs),
      plannedAtMs,
      ends,
    };
  }

  /** Returns a time after all that the brokers have accepted so far. Copies in memory are selected by it alone. */
  async #latestTime(askBrokers: AskBrokers): Promise<number> {
    const { clock, cluster } = this.#deps;
    const askedMs = clock.wallTime();
    const responses = await this.#takeSteps([CHECK], askBrokers);
    const lowMs = askedMs - CLOCK_SKEW_MS_MAX;
    const highMs = clock.wallTime() + CLOCK_SKEW_MS_MAX;
    const skewed = responses.find(({ nowMs }) => nowMs < lowMs || nowMs > highMs);
    if (skewed === undefined) return 1 + Math.max(...responses.map(({ nowMs }) => nowMs));
    const node = cluster.listed.find(({ epoch }) => epoch === skewed.epoch)?.node;
    throw new Obstacle(
      `the clock of node ${node} differs by more than ${CLOCK_SKEW_MS_MAX / 1000} seconds, so later messages could be taken for matches. Correct the clocks first`,
    );
  }

  async runPart(request: ErasurePartRequest, askBrokers: AskBrokers): Promise<ErasurePart> {
    const plan = checkPlan(check.object('request', request).plan);
    const dryRun = check.boolean('dryRun', request.dryRun);
    const state = request.cursor === undefined ? undefined : decodeCursor(request.cursor);
    const run = { plan, dryRun, takeSteps: (steps: readonly ErasureStep[]) => this.#takeSteps(steps, askBrokers) };
    const runPart = async () => {
      this.#checkBrokers();
      return await (state === undefined
        ? ErasureRun.begin(run, this.#deps)
        : ErasureRun.resume(run, state, this.#deps));
    };
    return await runPart().catch(dryRun || (state?.round ?? 0) === 0 ? refuse : interrupt);
  }

  takeStep(step: ErasureStep): Promise<string> {
    return this.#deps.participant.take(step).catch((error: unknown) => {
      if (error instanceof MqttError && error.code === 'INVALID_ARGUMENT') throw error;
      throw new MqttError('ERASURE_INTERRUPTED', reasonOf(error), { cause: error });
    });
  }

  #checkBrokers(): void {
    const { cluster, discards } = this.#deps;
    if (discards.isClosed) throw new Obstacle('the broker is closing');
    const old = cluster.listed.find((broker) => !supportsFeature(broker, 'erasure'));
    if (old !== undefined) throw new Obstacle(notUpgraded(old.node));
  }

  /**
   * Returns the responses to the last step. A broker that joins or leaves meanwhile fails the steps, because copies in
   * memory move to the successors of a broker.
   */
  async #takeSteps(steps: readonly ErasureStep[], askBrokers: AskBrokers): Promise<readonly StepResponse[]> {
    const { cluster } = this.#deps;
    const brokers = new Map<number, ListedBroker>(cluster.listed.map((broker) => [broker.epoch, broker]));
    let responses: StepResponse[] = [];
    for (const step of steps) {
      const { answers, missing } = await askBrokers(step);
      responses = answers.map(({ response }) => decodeResponse(response));
      for (const { epoch, node } of [...brokers.values(), ...cluster.listed]) {
        if (responses.some((one) => one.epoch === epoch) && brokers.has(epoch)) continue;
        const reason = missing.find((one) => one.node === node)?.reason ?? 'it is starting or stopping';
        throw new Obstacle(
          `the broker of node ${node} has not taken part: ${reason}. Wait until it has joined or left the cluster`,
        );
      }
    }
    return responses.filter(({ epoch }) => brokers.has(epoch));
  }
}

/** Rethrows the errors of bugs. */
function reasonOf(error: unknown): string {
  if (error instanceof AssertionFailure || !(error instanceof Obstacle || error instanceof CodedError)) throw error;
  return errorMessage(error);
}

function refuse(error: unknown): never {
  const advice = error instanceof Obstacle ? '' : '. Check that the storage and the metadata have a quorum';
  throw new MqttError('ERASURE_REFUSED', `nothing was erased: ${reasonOf(error)}${advice}`, { cause: error });
}

function interrupt(error: unknown): never {
  throw new MqttError('ERASURE_INTERRUPTED', `the erasure is incomplete, and must be repeated: ${reasonOf(error)}`, {
    cause: error,
  });
}
