// The sequential model of one key, for the linearizability checker.
//
// Revisions are global, so the model cannot predict them. It only checks a lower bound. A change must have a higher
// revision than any seen before. A read must have at least the highest revision seen before.

import type { SequentialModel } from './linearizability.js';

export type RegisterInput =
  | { readonly op: 'get' }
  | { readonly op: 'put'; readonly value: string }
  | { readonly op: 'delete' }
  /** Puts `value` if the current value equals `expected`, where undefined means absent. */
  | { readonly op: 'cas'; readonly expected: string | undefined; readonly value: string };

export interface SeenValue {
  readonly value: string;
  readonly modRevision: number;
  readonly version: number;
}

/** `revision` is the change's revision, or the store's latest revision if nothing changed. */
export type RegisterOutput =
  | { readonly op: 'get'; readonly revision: number; readonly seen: SeenValue | undefined }
  | { readonly op: 'put'; readonly revision: number }
  | { readonly op: 'delete'; readonly revision: number; readonly deleted: number }
  | { readonly op: 'cas'; readonly revision: number; readonly succeeded: boolean };

export interface RegisterState {
  /** Undefined while the key is absent. */
  readonly value: string | undefined;
  /** 0 while the key is absent. */
  readonly version: number;
  readonly modRevision: number;
  /** `least` after a write with an unknown outcome. Only a lower bound is then known for the revision. */
  readonly modRevisionIs: 'exact' | 'least';
  /** A lower bound for the store's revision. */
  readonly floor: number;
}

const ABSENT: RegisterState = { value: undefined, version: 0, modRevision: 0, modRevisionIs: 'exact', floor: 0 };

export const registerModel: SequentialModel<RegisterState, RegisterInput, RegisterOutput> = {
  initial: ABSENT,
  step(state, input, output) {
    switch (input.op) {
      case 'get':
        return output === undefined ? state : output.op === 'get' ? afterGet(state, output) : undefined;
      case 'put':
        return afterPut(state, input.value, output?.revision);
      case 'delete':
        return afterDelete(state, output?.op === 'delete' ? output : undefined);
      case 'cas': {
        const holds = state.value === input.expected;
        if (output !== undefined && output.op === 'cas' && output.succeeded !== holds) return undefined;
        return holds ? afterPut(state, input.value, output?.revision) : afterNothing(state, output?.revision);
      }
    }
  },
  equal: (a, b) =>
    a.value === b.value &&
    a.version === b.version &&
    a.modRevision === b.modRevision &&
    a.modRevisionIs === b.modRevisionIs &&
    a.floor === b.floor,
  hash(state) {
    let hash = Math.imul(state.floor, 0x01000193) ^ Math.imul(state.modRevision, 31) ^ state.version;
    for (let i = 0; i < (state.value?.length ?? 0); i++) {
      hash = Math.imul(hash ^ (state.value?.charCodeAt(i) ?? 0), 0x01000193);
    }
    return hash | 0;
  },
};

function afterPut(state: RegisterState, value: string, revision: number | undefined): RegisterState | undefined {
  if (revision !== undefined && revision <= state.floor) return undefined;
  const modRevision = revision ?? state.floor + 1;
  return {
    value,
    version: state.version + 1,
    modRevision,
    modRevisionIs: revision === undefined ? 'least' : 'exact',
    floor: modRevision,
  };
}

function afterDelete(
  state: RegisterState,
  output: { readonly revision: number; readonly deleted: number } | undefined,
): RegisterState | undefined {
  const present = state.value !== undefined;
  if (output && output.deleted !== Number(present)) return undefined;
  if (!present) return afterNothing(state, output?.revision);
  if (output && output.revision <= state.floor) return undefined;
  return { ...ABSENT, floor: output?.revision ?? state.floor + 1 };
}

/** Returns the state after an operation that changed nothing. The operation's revision still raises the lower bound. */
function afterNothing(state: RegisterState, revision: number | undefined): RegisterState | undefined {
  if (revision === undefined || revision === state.floor) return state;
  return revision < state.floor ? undefined : { ...state, floor: revision };
}

function afterGet(
  state: RegisterState,
  { revision, seen }: Extract<RegisterOutput, { readonly op: 'get' }>,
): RegisterState | undefined {
  const after = afterNothing(state, revision);
  if (!after || seen?.value !== state.value) return undefined;
  if (!seen) return after;
  if (seen.version !== state.version || seen.modRevision > revision) return undefined;
  const fits =
    state.modRevisionIs === 'exact' ? seen.modRevision === state.modRevision : seen.modRevision >= state.modRevision;
  return fits ? { ...after, modRevision: seen.modRevision, modRevisionIs: 'exact' } : undefined;
}
