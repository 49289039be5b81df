const NAME = 'PermanentJobError';

/** Thrown by a handler of work() for a job that can never succeed. The job becomes a dead letter without retries. */
export class PermanentJobError extends Error {
  override readonly name: string = NAME;
}

/** Also accepts the class of another copy of this package. */
export const isPermanent = (error: unknown): boolean =>
  error instanceof PermanentJobError || Object(error).name === NAME;
