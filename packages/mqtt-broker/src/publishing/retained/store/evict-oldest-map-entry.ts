/**
 * Deletes the oldest entry of a Map. Setting an existing key does not change its position, unless the key is deleted
 * first.
 */
export function deleteOldest(map: Map<string, unknown>): void {
  for (const oldest of map.keys()) {
    map.delete(oldest);
    return;
  }
}
