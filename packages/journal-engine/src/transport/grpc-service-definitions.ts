import { JournalServiceService, ReadResponse } from '../gen/robustmq/journal/v1/journal.js';
import { ReplicaServiceService } from '../gen/robustmq/journal/v1/replica.js';
import { openMessage } from './zero-copy-protobuf-codec.js';

/** Field 1, length-delimited. */
const PAGE_TAG = 10;

const asIs = (message: Buffer): Buffer => message;

/** Copies the page once instead of several times. Protobuf fields may come in any order. */
function serializePage({ page, ...rest }: ReadResponse): Buffer {
  const head = ReadResponse.encode({ ...rest, page: Buffer.alloc(0) });
  return Buffer.concat([head.uint32(PAGE_TAG).uint32(page.length).finish(), page]);
}

/**
 * The journal service definition. It uses ts-proto codecs for all methods except Append and ReadSliced, which write
 * messages that sealMessage() has already encoded, and read raw frames.
 */
export const JOURNAL_SERVICE = {
  ...JournalServiceService,
  read: { ...JournalServiceService.read, responseSerialize: serializePage },
  readSliced: { ...JournalServiceService.readSliced, responseSerialize: asIs, responseDeserialize: openMessage },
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
