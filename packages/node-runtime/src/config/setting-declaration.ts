// Functions for declaring settings, and value schemas that several tables share.

import { readFilter } from '@robustmq/stdx/config-entry';
import * as z from 'zod';
import { type Address, isWildcard, parseAddress } from './address.js';

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;

/** The name of a bridge or listener. It must be usable in an environment variable, where `__` separates levels. */
export const TABLE_NAME = /^(?=.{1,32}$)[a-z0-9]+(_[a-z0-9]+)*$/;

/** Metadata for the configuration reference and for `config print`. */
interface SettingMetadata {
  readonly description: string;
  /** Masked wherever settings are shown. */
  readonly secret?: boolean;
  /** Shown in the reference if the default is computed at startup. */
  readonly defaultText?: string;
}

/** Attaches the description and other metadata to a schema. Every setting is declared this way. */
export function setting<Schema extends z.ZodType>(schema: Schema, facts: SettingMetadata | string): Schema {
  return schema.meta(typeof facts === 'string' ? { description: facts } : { ...facts });
}

/**
 * A broker option: an integer within a range, or one of several keywords. `sentence` is its description, and `standard`
 * its default.
 */
type OptionSpec = { readonly sentence: string } & (
  | { readonly standard: number; readonly low: number; readonly high: number }
  | { readonly standard: string; readonly choices: readonly string[] }
);

type SchemaOf<Facts> = z.ZodPrefault<
  Facts extends { readonly choices: readonly (infer Word extends string)[] }
    ? z.ZodEnum<{ [One in Word]: One }>
    : z.ZodInt
>;

/** Creates a setting for each entry of an option table. */
export function settingsOf<Table extends Readonly<Record<string, OptionSpec>>>(table: Table) {
  const settings = Object.entries(table).map(([name, facts]) => [name, setting(schemaOf(facts), facts.sentence)]);
  return Object.fromEntries(settings) as { [Name in keyof Table]: SchemaOf<Table[Name]> }; // see schemaOf()
}

function schemaOf(facts: OptionSpec): z.ZodType {
  if ('choices' in facts) return z.enum(facts.choices).prefault(facts.standard);
  return z.int().min(facts.low).max(facts.high).prefault(facts.standard);
}

export const topicFilter = z.string().transform((text) => readFilter(text));

export const address = z.string().transform((text, context): Address => {
  const parsed = parseAddress(text);
  if (parsed) return parsed;
  context.addIssue(`must be host:port, such as 127.0.0.1:1883 or [::1]:1883, not "${text}"`);
  return z.NEVER;
});

export const advertisedAddress = (callers: string, examplePort: number) =>
  address.refine(
    ({ host, port }) => !isWildcard(host) && port !== 0,
    `must be an address that ${callers} can connect to, such as mq.example.net:${examplePort}`,
  );

export const listenerAddress = z.string().transform((text, context): Address | 'off' => {
  if (text === 'off') return 'off';
  const parsed = parseAddress(text);
  if (parsed) return parsed;
  context.addIssue(`must be host:port, such as [::]:1883, or "off", not "${text}"`);
  return z.NEVER;
});

/** A bucket name that every object store accepts. */
export const bucketName = z
  .string()
  .regex(
    /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/,
    'must be 3 to 63 characters from a-z 0-9 . - and start and end with a letter or digit',
  );

/** Settings common to all object stores. */
export const objectStore = {
  endpoint: setting(
    z
      .string()
      .regex(/^https?:\/\/.+/, 'must start with http:// or https://')
      .optional(),
    'The endpoint of an S3-compatible object store, such as http://10.0.0.5:7480. Leave it unset for Amazon S3.',
  ),
  region: setting(
    z.string().min(1).prefault('us-east-1'),
    'The region of the bucket. If unset, it comes from AWS_REGION or ~/.aws, or is us-east-1 until Amazon S3 reports the actual region. Object stores without regions accept any value.',
  ),
  access_key_id: setting(
    z.string().min(1).optional(),
    'The access key id. If unset, the AWS SDK looks for credentials in the environment, ~/.aws and the instance role.',
  ),
  secret_access_key: setting(z.string().min(1).optional(), {
    description: 'The secret access key.',
    secret: true,
  }),
};
