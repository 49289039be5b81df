/**
 * Deletes the oldest entry of a Map. Setting an existing key does not change its position, unless the key is deleted
 * first.
 */
export function deleteOldest(known: Map<string, unknown>): void {
  for (const oldest of known.keys()) {
    known.delete(oldest);
    return;
  }
}
