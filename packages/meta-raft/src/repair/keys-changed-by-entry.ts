import type { Entry } from '../core/types.js';
import { everyOperation } from '../state/command.js';
import { decodeCommand } from '../state/command-codec.js';
import { keyToText } from '../state/key-range.js';

/** Returns the keys that the entry puts or deletes, or none if the entry is unreadable. */
export function changedKeys({ kind, payload }: Entry): string[] {
  if (kind !== 'command') return [];
  try {
    const { body } = decodeCommand(payload);
    if (body.kind !== 'transact') return [];
    return [...everyOperation(body)].flatMap((operation) => {
      if (operation.op === 'put') return [keyToText(operation.key)];
      return operation.op === 'delete' ? [keyToText(operation.range.key)] : [];
    });
  } catch {
    return [];
  }
}
