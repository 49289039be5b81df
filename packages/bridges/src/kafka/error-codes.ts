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
  [10, 'the message is larger than the topic takes: see max.message.bytes of the topic'],
  [18, 'the message is larger than the topic takes: see segment.bytes of the topic'],
  [32, 'the topic does not take messages of that time: see message.timestamp.before.max.ms of the topic'],
  [87, 'the topic does not take such a message'],
]);

const FAILURES: ReadonlyMap<number, string> = new Map([
  [3, 'is unknown: create it, or let the user of the bridge see it'],
  [5, 'has no leader now'],
  [6, 'has another leader now'],
  [7, 'has replicas that do not answer in time'],
  [17, 'is internal, or has a name that Kafka does not take'],
  [19, 'has too few replicas in sync'],
  [20, 'has too few replicas in sync'],
  [29, 'is closed to the user of the bridge: let this user write there'],
]);

/** Returns undefined if the error is not caused by the records. */
export const rejectionReason = (errorCode: number): string | undefined => REJECTIONS.get(errorCode);

export const describeTopicError = (topic: string, errorCode: number): string =>
  `the topic ${topic} of Kafka ${FAILURES.get(errorCode) ?? `answers with error ${errorCode}`}`;
