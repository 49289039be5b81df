// Converts the bridges in a mosquitto.conf to `[bridges.NAME]` tables. Every line that cannot be converted is reported
// in a comment.

import {
  BRIDGE_OPTIONS,
  type ImportedBridge,
  isBridgeOption,
  NOT_SUPPORTED,
  SYSTEM_AUTHORITIES,
  wordOf,
} from './mosquitto-options.js';

const NAME_LENGTH_MAX = 32;

/** mosquitto.conf, or a file that it includes. */
export interface MosquittoFile {
  /** Omitted for mosquitto.conf itself. */
  readonly name?: string;
  readonly text: string;
}

export interface MosquittoImport {
  /** The tables and comments to add to the server configuration. */
  readonly toml: string;
  readonly bridges: number;
  /** The number of bridge lines that have a remark. */
  readonly remarks: number;
}

/** A line with an option. */
export interface MosquittoLine {
  readonly file: string | undefined;
  /** Counted from 1. */
  readonly number: number;
  /** The line as it is written. */
  readonly text?: string;
  readonly option: string;
  readonly value: string;
}

/** The settings of a `connection` section. */
export interface MosquittoBridge {
  readonly name: string;
  /** The lines of the section, starting with `connection`. */
  readonly lines: readonly MosquittoLine[];
  readonly settings: ReadonlyMap<string, string | number | boolean | readonly string[]>;
  readonly remarks: ReadonlyMap<MosquittoLine, string>;
}

interface Draft extends ImportedBridge {
  readonly lines: MosquittoLine[];
  readonly remarks: Map<MosquittoLine, string>;
}

const PRESETS = [
  ['aws-iot', /\.iot\.[a-z0-9-]+\.amazonaws\.com(\.cn)?:\d+$/i],
  ['azure-event-grid', /\.ts\.eventgrid\.azure\.net:\d+$/i],
] as const;

/** Splits a file into options. Skips comments and empty lines. */
export function mosquittoLines({ name: file, text }: MosquittoFile): MosquittoLine[] {
  return text.split('\n').flatMap((written, index) => {
    const line = written.trim();
    const [option = ''] = line.split(/\s/, 1);
    if (option === '' || option.startsWith('#')) return [];
    return [{ file, number: index + 1, text: written, option, value: line.slice(option.length).trimStart() }];
  });
}

/** Converts the bridges, and returns the lines that do not belong to one. */
export function convertBridges(lines: readonly MosquittoLine[]): {
  readonly bridges: readonly MosquittoBridge[];
  readonly others: readonly MosquittoLine[];
} {
  const drafts: Draft[] = [];
  const others: MosquittoLine[] = [];
  const current = new Map<string | undefined, Draft>(); // a bridge does not span files
  for (const line of lines) {
    const { file, option, value } = line;
    const bridge = current.get(file);
    if (option === 'connection') {
      const draft = newBridge(line, drafts);
      drafts.push(draft);
      current.set(file, draft);
    } else if (bridge === undefined || !isBridgeOption(option)) {
      if (option !== 'include_dir') others.push(line);
    } else {
      const use = BRIDGE_OPTIONS.get(option);
      const remark = use === undefined ? `${NOT_SUPPORTED}: Mosquitto 2.1 has no such option` : use(value, bridge);
      bridge.lines.push(line);
      if (remark !== undefined) bridge.remarks.set(line, remark);
    }
  }
  const bridges = drafts.map((one) => ({
    name: one.name,
    lines: one.lines,
    remarks: remarksOf(one),
    settings: settingsOf(one),
  }));
  return { bridges, others };
}

export function importMosquitto(files: readonly MosquittoFile[]): MosquittoImport {
  const { bridges, others } = convertBridges(files.flatMap(mosquittoLines));
  const settingsOfServer =
    others.length === 0
      ? []
      : [
          [
            '# Lines that do not belong to a bridge. See docs/mosquitto.md for their equivalents.',
            ...others.map((line) => comment(`${locationOf(line)}: ${line.option}`)),
          ],
        ];
  return {
    toml: [...bridges.map(printBridge), ...settingsOfServer].map((lines) => `${lines.join('\n')}\n`).join('\n'),
    bridges: bridges.length,
    remarks: bridges.reduce((sum, { remarks }) => sum + remarks.size, 0),
  };
}

function newBridge(line: MosquittoLine, others: readonly Draft[]): Draft {
  const connection = line.value.replace(/\s+#.*/, '');
  const name = nameOf(connection, others);
  return {
    name,
    lines: [line],
    addresses: [],
    out: [],
    in: [],
    qos: { out: [], in: [] },
    settings: new Map(),
    isEncrypted: false,
    isNotifying: true,
    remarks: new Map(name === connection ? [] : [[line, `${connection} is renamed to ${name}`]]),
  };
}

/** Returns a unique table name, which may contain only a-z, 0-9 and single `_`. */
function nameOf(connection: string, others: readonly Draft[]): string {
  const words = connection.toLowerCase().match(/[a-z0-9]+/g) ?? ['bridge'];
  for (let count = 1; ; count++) {
    const end = count === 1 ? '' : `_${count}`;
    const name = `${words
      .join('_')
      .slice(0, NAME_LENGTH_MAX - end.length)
      .replace(/_$/, '')}${end}`;
    if (!others.some((other) => other.name === name)) return name;
  }
}

function settingsOf(bridge: Draft): MosquittoBridge['settings'] {
  const { addresses, isEncrypted, isNotifying } = bridge;
  const settings = new Map<string, string | number | boolean | readonly string[]>();
  const [url, ...more] = addresses.map((address) => `${isEncrypted ? 'mqtts' : 'mqtt'}://${address}`);
  if (url !== undefined) settings.set('url', more.length === 0 ? url : [url, ...more]);
  const [preset] = PRESETS.find(([, host]) => addresses.some((address) => host.test(address))) ?? [];
  // The Event Grid preset requires a username; without one the server would not start.
  if (preset === 'aws-iot' || (preset && bridge.settings.has('username'))) settings.set('preset', preset);
  for (const [key, value] of bridge.settings) settings.set(key, value);
  for (const way of ['out', 'in'] as const) if (bridge[way].length > 0) settings.set(way, bridge[way]);
  if (isNotifying) settings.set('notify', true);
  else for (const unused of ['notify_topic', 'notify_local_only']) settings.delete(unused);
  return settings;
}

/** Adds the remarks that depend on several lines. */
function remarksOf({ lines, qos, remarks: ofSingleLines }: Draft): MosquittoBridge['remarks'] {
  const remarks = new Map(ofSingleLines);
  const add = (line: MosquittoLine | undefined, remark: string): void => {
    if (line !== undefined) remarks.set(line, remarks.has(line) ? `${remarks.get(line)}. ${remark}` : remark);
  };
  const find = (...options: string[]) => lines.findLast(({ option }) => options.includes(option));

  // A service that has only QoS 0 may be the reason for such routes, but QoS 0 is also Mosquitto's default.
  const levels = qos.out.length > 0 ? qos.out : qos.in;
  if (levels.length > 0 && levels.every((level) => level === 0))
    add(lines[0], 'if the remote broker refuses QoS 1, set max_qos = 0, which can lose messages');

  const file = find('bridge_cafile');
  const directory = find('bridge_capath');
  const usesOsCertificates = wordOf(find('bridge_tls_use_os_certs')?.value ?? '') === 'true';
  if (usesOsCertificates || SYSTEM_AUTHORITIES.test(directory?.value ?? ''))
    add(file, 'only the CAs in this file are trusted: remove "ca" if the remote broker needs one of the default CAs');
  if (!usesOsCertificates && (file ?? directory ?? find('bridge_psk')) === undefined)
    add(
      find('bridge_certfile', 'bridge_keyfile', 'bridge_alpn'),
      'the bridge uses TLS, which Mosquitto does only with a CA: change the scheme to mqtt if the remote broker has no TLS',
    );
  return remarks;
}

function printBridge({ name, settings, remarks }: MosquittoBridge): string[] {
  const urls = [settings.get('url') ?? []].flat();
  /** Only the first location includes the file name, because all lines of a bridge are in the same file. */
  const locations = new Map<string, string>();
  for (const [line, remark] of remarks) {
    const text = `${line.option}: ${remark}`;
    locations.set(text, locations.has(text) ? `${locations.get(text)}, ${line.number}` : locationOf(line));
  }
  return [
    `[bridges.${name}]`,
    ...(urls.length === 0 ? ['# url is missing: the bridge has no "address" line'] : []),
    ...[...settings].map(([key, value]) => `${key} = ${toml(value)}`),
    ...(urls.some((url) => /^mqtt:.*:8883$/.test(String(url)))
      ? [comment('no option enables TLS, but 8883 is the usual TLS port: change the scheme to mqtts if needed')]
      : []),
    ...Array.from(locations, ([text, location]) => comment(`${location}, ${text}`)),
  ];
}

const locationOf = ({ file, number }: MosquittoLine): string => `${file === undefined ? '' : `${file} `}line ${number}`;

const comment = (text: string): string => `# ${text}`;

/** A JSON string is a valid TOML basic string, except that TOML requires DEL to be escaped. */
function toml(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(toml).join(', ')}]`;
  return JSON.stringify(value).replaceAll('\x7f', '\\u007f');
}
