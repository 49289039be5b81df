import { errorMessage } from './coded-error.js';

/** An optional dependency that the user installs when a feature needs it. */
export interface OptionalPackage {
  readonly name: string;
  /** The supported version range, in npm syntax. */
  readonly range: string;
  /** The feature that needs it, such as `this storage`. */
  readonly neededBy: string;
}

/** Returns a message that explains why import() threw `cause` and how to fix it. */
export function whyNotLoaded({ name, range, neededBy }: OptionalPackage, cause: unknown): string {
  const { code } = Object(cause) as { code?: unknown }; // any thrown value
  if (code !== 'ERR_MODULE_NOT_FOUND' && code !== 'MODULE_NOT_FOUND')
    return `the package ${name} cannot be loaded: ${errorMessage(cause)}`;
  return `${neededBy} needs the package ${name}, which is not installed: run \`npm install "${name}@${range}"\` in the directory of the program or in a parent directory, and restart`;
}
