// What the payload step may do with the messages of a history. It knows the settings' meaning, but not the step.

import type { BridgeSettings } from '../src/index.js';

/** `missing` and `wrong` stand for a payload without the field, and for one that violates the schema. */
export const STATES = ['ok', 'ok', 'ok', 'warning', 'fault', 'fault', 'fault', 'missing', 'wrong'] as const;
type State = (typeof STATES)[number];

const when = `\${json.state} != "ok"`;
const changed = `\${json.state}`;
const schema = { 't/#': '{"properties": {"state": {"enum": ["ok", "warning", "fault"]}}}' };

export const STEP_SETTINGS: readonly Partial<BridgeSettings>[] = [
  { schema, when },
  { schema, changed },
  { schema, changed, when },
];

interface Published {
  readonly id: string;
  readonly state: State;
  readonly mayExpire: boolean;
}

export class StepModel {
  readonly settings: Partial<BridgeSettings>;
  readonly #topics = new Map<string, Published[]>();

  constructor(settings: Partial<BridgeSettings>) {
    this.settings = settings;
  }

  /** Records an accepted message, and returns its payload. */
  publish(topicName: string, message: Published, label: string): string {
    this.#topics.set(topicName, [...(this.#topics.get(topicName) ?? []), message]);
    return JSON.stringify({ label, ...(message.state !== 'missing' && { state: message.state }) });
  }

  /** The messages that the target must not get. */
  get forbidden(): string[] {
    const states = ['missing', 'wrong', ...(this.settings.when === undefined ? [] : ['ok'])];
    return [...this.#topics.values()].flat().flatMap(({ id, state }) => (states.includes(state) ? id : []));
  }

  /**
   * The messages that may be skipped: those that fail the condition, and those that repeat the previous state. A message
   * that has expired unseen does not count as the previous one.
   */
  skippable(isSeen: (id: string) => boolean): Set<string> {
    const ids = new Set<string>();
    for (const messages of this.#topics.values()) {
      let previous = new Set<State>();
      for (const { id, state, mayExpire } of messages) {
        const isRepeat = this.settings.changed !== undefined && previous.has(state);
        const isValid = state !== 'missing' && state !== 'wrong';
        if (isValid && (isRepeat || (this.settings.when !== undefined && state === 'ok'))) ids.add(id);
        previous = new Set([state, ...(mayExpire && !isSeen(id) ? previous : [])]);
      }
    }
    return ids;
  }
}
