import { JournalServiceService } from '../gen/robustmq/journal/v1/journal.js';
import { ReplicaServiceService } from '../gen/robustmq/journal/v1/replica.js';
import { openMessage } from './zero-copy-protobuf-codec.js';

const asIs = (message: Buffer): Buffer => message;

/**
 * The journal service definition. It uses ts-proto codecs for all methods except Append. Append writes messages that
 * sealMessage() has already encoded, and reads raw frames.
 */
export const JOURNAL_SERVICE = {
  ...JournalServiceService,
  append: {
    ...JournalServiceService.append,
    requestSerialize: asIs,
    requestDeserialize: openMessage,
    responseSerialize: asIs,
    responseDeserialize: openMessage,
  },
} as const;

/** The service between journal nodes. Push uses raw frames. */
export const REPLICA_SERVICE = {
  ...ReplicaServiceService,
  push: {
    ...ReplicaServiceService.push,
    requestSerialize: asIs,
    requestDeserialize: openMessage,
    responseSerialize: asIs,
    responseDeserialize: openMessage,
  },
} as const;
