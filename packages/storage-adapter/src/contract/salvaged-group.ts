/** A consumer group that has offsets only in a salvaged storage, in which any other group may have lost its own. */
export const SALVAGED_GROUP = '$salvaged';
