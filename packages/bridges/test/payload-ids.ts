import { labelledPayload, labelOf } from '@robustmq/stdx/internal/payloads';

/** A payload that the targets recognize by its id. */
export const payloadOf = (id: number | string, bytes = 0): string => labelledPayload(`<${id}>`, bytes);

/** Returns the ids of the payloads in a request. A payload with a wrong byte yields a description instead. */
export const idsIn = (text: string): string[] =>
  Array.from(text.matchAll(/<\w+>(\|[a-p]*)?/g), ([payload]) => labelOf(payload).slice(1, -1));
