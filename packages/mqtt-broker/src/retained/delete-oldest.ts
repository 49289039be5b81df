/** Removes what was put into a Map first: a key that is put again keeps its place, unless it was deleted before. */
export function deleteOldest(known: Map<string, unknown>): void {
  for (const oldest of known.keys()) {
    known.delete(oldest);
    return;
  }
}
