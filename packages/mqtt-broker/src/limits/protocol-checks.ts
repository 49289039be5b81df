// Protocol rules that real devices violate without harming other clients. Each is enforced unless it is set to `warn`,
// in which case the violation is tolerated, counted and logged.
//
// Protective checks are never relaxed: limits, access rules, and the validation of text that could break a log or
// another client.

import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { CHECK_OPTIONS, OptionsOf } from './option-tables.js';
import { RateLimitedEventLog } from './rate-limited-event-log.js';

/** A description of each violation. docs/reference/limits.md describes the effects of both modes. */
const FAULTS = {
  receive_maximum: 'has more unacknowledged packets than CONNACK allowed',
  keep_alive: 'was silent for more than 1.5 times its keep alive',
  packet_flags: 'sets flags of a packet that mean nothing',
  topic_alias: 'sends a topic alias above the maximum with a topic name',
  ack_kind: 'acknowledges a message with the wrong packet type for its QoS',
} as const satisfies Readonly<Record<keyof typeof CHECK_OPTIONS, string>>;

export type ProtocolCheck = keyof typeof FAULTS;

export const PROTOCOL_CHECKS = Object.keys(FAULTS) as readonly ProtocolCheck[]; // the object's own keys

/** @interface */
export type CheckOptions = OptionsOf<typeof CHECK_OPTIONS>;

type Outcome = 'served' | 'refused';

export class ProtocolChecks {
  readonly #modes: CheckOptions;
  readonly #lines: RateLimitedEventLog<`${ProtocolCheck} ${Outcome}`>;

  constructor(modes: CheckOptions, { clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#modes = modes;
    this.#lines = new RateLimitedEventLog(clock, (name, fields) => {
      const [check, outcome] = name.split(' ') as [ProtocolCheck, Outcome]; // the format passed to count()
      const setting = `mqtt.checks.${check}`;
      logger.warn({ check, outcome, ...fields, setting }, `a client is ${outcome}: it ${FAULTS[check]}`);
    });
  }

  onlyWarns(check: ProtocolCheck): boolean {
    return this.#modes[check] === 'warn';
  }

  /** Reports and tolerates a violation by a client that cannot know the rule. Always returns true. */
  warn(check: ProtocolCheck, who: object): true {
    this.#lines.count(`${check} served`, who);
    return true;
  }

  /** Reports a violation, and returns whether it is tolerated. */
  tolerates(check: ProtocolCheck, who: object): boolean {
    const outcome = this.onlyWarns(check) ? 'served' : 'refused';
    this.#lines.count(`${check} ${outcome}`, who);
    return outcome === 'served';
  }

  countOf(check: ProtocolCheck, outcome: Outcome): number {
    return this.#lines.countOf(`${check} ${outcome}`);
  }
}
