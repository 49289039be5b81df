import { parse as parseToml, TomlError } from 'smol-toml';
import type { Setting } from './schema-key-tree.js';

/** Receives a warning about a setting that is probably a mistake but does not prevent startup. */
export type Warn = (warning: string) => void;

/** A value for one setting, from one source (file, environment or flag). */
export interface Assignment {
  readonly path: readonly string[];
  /** The parsed TOML value. Text from the environment or a flag is converted to the setting's type. */
  readonly value: unknown;
  /** The source location, for messages and `config print`: `robust.toml:12`, `environment ROBUSTMQ_…`. */
  readonly origin: string;
}

/**
 * Converts text from the environment or a flag to the setting's type. Text that cannot be converted is returned
 * unchanged, so that schema validation reports it.
 */
export function parseSettingText(text: string, setting: Setting, path: readonly string[]): unknown {
  switch (setting.kind) {
    case 'text':
      // Accept quotes, because `config print` writes them and env files pass them through.
      return /^".*"$/.test(text) ? parseTomlValue(text) : text;
    case 'number':
      return /^-?\d+(_\d+)*$/.test(text) ? Number(text.replaceAll('_', '')) : text;
    case 'boolean':
      return text === 'true' ? true : text === 'false' ? false : text;
    case 'list':
      return text.startsWith('[') ? parseTomlValue(text) : splitList(text);
    case 'map':
      return path.length > setting.path.length ? text : parseTomlValue(text);
  }
}

function splitList(text: string): readonly string[] {
  return text
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== '');
}

/** Parses the whole text as one TOML value. Wrapping it in an inline table rejects trailing text and comments. */
function parseTomlValue(text: string): unknown {
  try {
    const { table, ...others } = parseToml(`table = { value = ${text} }`);
    const { value, ...more } = table as Record<string, unknown>; // the inline table above
    return Object.keys(others).length + Object.keys(more).length === 0 ? value : text;
  } catch (error) {
    if (error instanceof TomlError) return text;
    throw error;
  }
}
