/**
 * Returns whether a shard is named `<prefix>/session-log/<n>`. Only its creator appends to such a shard, so a writer on
 * the creator's node saves a round trip for each append.
 */
export function isPrivateShard(shard: string): boolean {
  return /\/session-log\/\d+$/.test(shard);
}
