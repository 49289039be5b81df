// Classifies Kafka error codes. https://kafka.apache.org/protocol#protocol_error_codes

/** DUPLICATE_SEQUENCE_NUMBER: Kafka already has these records. */
export const DUPLICATE = 46;

export const UNKNOWN_TOPIC = 3;

/** Whether the topic is unknown, invalid or internal, or the user is not authorized for it. */
export const isUnwritable = (errorCode: number): boolean => [UNKNOWN_TOPIC, 17, 29].includes(errorCode);

/** Whether the sequence number is out of order, or the producer id is expired or unknown. */
export const needsNewProducer = (errorCode: number): boolean => [45, 47, 49, 59].includes(errorCode);

/** Errors caused by the records rather than by the state of the cluster. */
const REJECTIONS: ReadonlyMap<number, string> = new Map([
  [10, 'the message is too large for the topic: see its max.message.bytes'],
  [18, 'the message is too large for the topic: see its segment.bytes'],
  [
    32,
    'the topic rejects the timestamp of the message: the clock of this server may be ahead by more than its message.timestamp.after.max.ms (one hour in Kafka 4), or the message is older than its message.timestamp.before.max.ms',
  ],
  [87, 'the topic rejects the record as invalid'],
]);

const FAILURES: ReadonlyMap<number, string> = new Map([
  [3, 'is unknown: create it, or give the bridge user access to it'],
  [5, 'has no leader'],
  [6, 'has a new leader'],
  [7, 'timed out waiting for its replicas'],
  [17, 'is internal or has an invalid name'],
  [19, 'has too few in-sync replicas'],
  [20, 'has too few in-sync replicas'],
  [29, 'is not writable by the bridge user: grant it the Write permission'],
]);

/** Returns undefined if the error is not caused by the records. */
export const rejectionReason = (errorCode: number): string | undefined => REJECTIONS.get(errorCode);

export const describeTopicError = (topic: string, errorCode: number): string =>
  `the Kafka topic ${topic} ${FAILURES.get(errorCode) ?? `returned error ${errorCode}`}`;
