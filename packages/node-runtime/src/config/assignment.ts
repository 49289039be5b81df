import { parse as parseToml, TomlError } from 'smol-toml';
import type { Setting } from './setting-tree.js';

/** Receives a sentence about a setting that does not stop a start, and is probably a mistake. */
export type Warn = (warning: string) => void;

/** One setting given by one source. */
export interface Assignment {
  readonly path: readonly string[];
  /** The value as TOML gives it; text from the environment or a flag is read by the kind of the setting. */
  readonly value: unknown;
  /** The place where it was written, for messages and `config print`: `robust.toml:12`, `environment ROBUSTMQ_…`. */
  readonly origin: string;
}

/**
 * Text from the environment or a flag, read as the kind of value the setting takes. Text that does not fit is
 * left as it is: the schema refuses it, with the words for that setting.
 */
export function readText(text: string, setting: Setting, path: readonly string[]): unknown {
  switch (setting.kind) {
    case 'text':
      // Text may be in quotes: the file and `config print` write it so, and quotes in an env file arrive here.
      return /^".*"$/.test(text) ? readTomlValue(text) : text;
    case 'number':
      return /^-?\d+(_\d+)*$/.test(text) ? Number(text.replaceAll('_', '')) : text;
    case 'boolean':
      return text === 'true' ? true : text === 'false' ? false : text;
    case 'list':
      return text.startsWith('[') ? readTomlValue(text) : splitList(text);
    case 'map':
      return path.length > setting.path.length ? text : readTomlValue(text);
  }
}

function splitList(text: string): readonly string[] {
  return text
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== '');
}

/**
 * Reads the whole text as a value, or fails: in a table of one line nothing can follow a value, nor be taken for a
 * comment.
 */
function readTomlValue(text: string): unknown {
  try {
    const { table, ...others } = parseToml(`table = { value = ${text} }`);
    const { value, ...more } = table as Record<string, unknown>; // as written
    return Object.keys(others).length + Object.keys(more).length === 0 ? value : text;
  } catch (error) {
    if (error instanceof TomlError) return text;
    throw error;
  }
}
