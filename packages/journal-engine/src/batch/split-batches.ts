import { BATCH_HEADER_BYTES, bodyIsIntact, readHeader } from './batch-format.js';

/** Splits a buffer into batches. Returns undefined if the buffer is malformed or a checksum does not match. */
export function splitBatches(run: Buffer): Buffer[] | undefined {
  const batches: Buffer[] = [];
  for (let at = 0; at < run.length; ) {
    const header = readHeader(run, at);
    if (!header) return undefined;
    const end = at + BATCH_HEADER_BYTES + header.bodyBytes;
    const batch = run.subarray(at, end);
    if (end > run.length || !bodyIsIntact(batch)) return undefined;
    batches.push(batch);
    at = end;
  }
  return batches;
}
