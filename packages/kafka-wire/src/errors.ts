import { CodedError, type ErrorCatalogue } from '@robustmq/stdx/coded-error';

export const KAFKA_WIRE_ERRORS = {
  MALFORMED: { next: 'never', when: 'a Kafka message is truncated, exceeds a limit, or does not match its schema' },
} as const satisfies ErrorCatalogue;

/** The error class of this package. */
export class KafkaWireError extends CodedError<keyof typeof KAFKA_WIRE_ERRORS> {
  constructor(code: keyof typeof KAFKA_WIRE_ERRORS, message: string) {
    super({ code, kind: KAFKA_WIRE_ERRORS[code] }, message);
  }
}
