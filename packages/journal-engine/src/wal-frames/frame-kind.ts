/** The kinds of frames in the journal's WAL. */
export const WAL_KIND = {
  /** One batch (batch/batch-format.ts). */
  batch: 1,
  /** The durable ends of all open segments at a checkpoint (wal-frames/checkpoint-state.ts). */
  checkpoint: 2,
  /** The epochs with which replicas are fenced (wal-frames/fence-frame.ts). */
  fence: 3,
} as const;
