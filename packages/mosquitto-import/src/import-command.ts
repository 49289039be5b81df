// `import`: converts a Mosquitto installation to a settings file and a data directory. It only reads Mosquitto's files.

import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { hostname, networkInterfaces, tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { type Config, EXIT_CODES, type ExitCode, type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import { checkBridges, checkDataDirectoryEmpty, isInUse, type Terminal } from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { plural } from '@robustmq/stdx/internal/wording';
import { nextTurn } from '@robustmq/stdx/pause';
import type { Conversion, Host, MosquittoVersion } from './conversion.js';
import { type Converted, convert } from './convert.js';
import { identifyBridges } from './convert-bridges.js';
import { Destination, identityIn } from './destination.js';
import { type MosquittoDb, openMosquittoDb } from './mosquitto-db.js';
import { labelled, printable, Report } from './report.js';
import { Settings } from './settings.js';
import { SourceFiles } from './source-files.js';

export interface ImportFlags {
  readonly file: string;
  readonly config?: string | undefined;
  readonly dataPath?: string | undefined;
  readonly map?: readonly string[] | undefined;
  readonly accept?: readonly string[] | undefined;
  readonly mosquittoVersion?: string | undefined;
  readonly hostname?: string | undefined;
  readonly dryRun?: boolean | undefined;
}

export interface ImportDeps {
  readonly load: (flags: {
    readonly config?: string | undefined;
    readonly dataPath?: string | undefined;
  }) => LoadedConfig;
  /** Runs `config check`. */
  readonly check: (loaded: LoadedConfig, warn: (line: string) => unknown) => Promise<void>;
  readonly print: (line: string) => unknown;
  readonly result: Terminal['result'];
  readonly auditOffline: (config: Config, what: string) => Promise<void>;
  /** Default: tries to listen on the port. */
  readonly isPortInUse?: Host['isPortInUse'];
  /** Default: those of this machine. */
  readonly interfaces?: Host['interfaces'];
  /** Cancels the import. */
  readonly stop?: AbortSignal;
}

/** Errors: USAGE; CONFIG_INVALID; those of the data directory. */
export async function importMosquitto(flags: ImportFlags, deps: ImportDeps): Promise<ExitCode> {
  const { file, config: target = 'robust-server.toml', map = [], dryRun = false } = flags;
  const identity = identityIn(target);
  const dataPath = deps.load({ config: identity.size > 0 ? target : undefined, dataPath: flags.dataPath }).config
    .data_path;
  const destination = new Destination(target, dataPath);
  const settings = new Settings();
  const report = new Report(flags.accept);
  for (const [key, value] of [...identity, ['data_path', dataPath] as const]) settings.set(key, value);
  const host = {
    interfaces: deps.interfaces ?? interfacesOfMachine(),
    isReadable: (path: string) => destination.isReadable(path),
    isPortInUse: deps.isPortInUse ?? ((port: number) => isInUse({ host: '127.0.0.1', port })),
  };
  const version = parseVersion(flags.mosquittoVersion);
  const conversion = { files: new SourceFiles(file, map, report), host, version, settings, report };
  const converted = await convert(conversion);
  for (const obstacle of obstaclesTo(converted, dataPath)) report.add(dryRun ? 'differs' : 'errors', obstacle);

  const refusal = (): RuntimeError => {
    if (dryRun) for (const line of report.lines()) deps.print(line);
    return new RuntimeError('CONFIG_INVALID', ['nothing was imported:', ...report.of('errors')].join('\n  '));
  };
  const staging = mkdtempSync(join(tmpdir(), 'robustmq-import-'));
  try {
    const loaded =
      report.of('errors').length > 0
        ? undefined
        : await validate(converted, conversion, { load: deps.load, check: deps.check, staging, dataPath });
    if (loaded === undefined) throw refusal();
    if (converted.database !== undefined) await checkDataDirectoryEmpty(loaded.config);
    using database = openDatabase(converted, loaded, conversion, flags.hostname);
    if (report.of('errors').length > 0) throw refusal();
    const printProgress = progressPrinter(deps.print);
    const onProgress = (text: string) => {
      assertNotCancelled(deps);
      printProgress(text);
    };
    const fill = database && (() => database.write(onProgress));
    const toml = `# Imported from ${printable(resolve(file))}\n\n${settings.toToml(destination.directory)}`;
    await nextTurn(systemClock); // receives a signal that arrived during the conversion
    assertNotCancelled(deps);
    if (!dryRun) await destination.write(settings, toml, fill);
    if (!dryRun && fill) await deps.auditOffline(loaded.config, `imported the Mosquitto broker of ${resolve(file)}`);
  } finally {
    rmSync(staging, { recursive: true, force: true });
  }
  const written = [
    destination.file,
    ...Array.from(settings.files.keys(), (name) => join(destination.directory, name)),
    ...(destination.backup === undefined ? [] : [`${destination.backup}, the previous settings file`]),
    ...(converted.database === undefined ? [] : [dataPath]),
  ];
  const last = dryRun
    ? 'dry run: nothing was changed'
    : `done: start the service, or the server with --config ${destination.file}`;
  deps.result(
    { dryRun, imported: report.of('imported'), differs: report.of('differs'), skipped: report.of('skipped'), written },
    [...report.lines(), ...labelled(dryRun ? 'would write' : 'written', written), last],
  );
  return EXIT_CODES.ok;
}

const interfacesOfMachine = (): Host['interfaces'] =>
  new Map(Object.entries(networkInterfaces()).map(([name, all = []]) => [name, all.map(({ address }) => address)]));

function assertNotCancelled({ stop }: ImportDeps): void {
  if (stop?.aborted) throw new RuntimeError('INTERRUPTED', 'interrupted; nothing was imported');
}

function parseVersion(text: string | undefined): MosquittoVersion | undefined {
  if (text === undefined) return undefined;
  const version = (['1.6', '2.0', '2.1'] as const).find((one) => `${text}.`.startsWith(`${one}.`));
  if (version === undefined) throw new RuntimeError('USAGE', '--mosquitto-version must be 1.6, 2.0 or 2.1');
  return version;
}

/**
 * Checks the settings in a temporary directory, and disables the bridges that fail. Returns undefined after reporting
 * any other problem.
 */
async function validate(
  { bridges }: Converted,
  { settings, report }: Conversion,
  {
    load,
    check,
    staging,
    dataPath,
  }: Pick<ImportDeps, 'load' | 'check'> & { readonly staging: string; readonly dataPath: string },
): Promise<LoadedConfig | undefined> {
  const config = join(staging, '.settings.toml');
  const stage = (tables?: readonly string[]): LoadedConfig => {
    writeFileSync(config, settings.toToml(staging, tables));
    return load({ config, dataPath });
  };
  const explain = (error: unknown): string =>
    errorMessage(error)
      .replaceAll(config, 'generated settings')
      .replaceAll(`${staging}/`, '')
      .replace(/\s*\n\s*/g, ' ');
  for (const [name, content] of settings.files) writeFileSync(join(staging, name), content);
  for (const { name, line } of bridges) {
    try {
      await checkBridges(stage([`bridges.${name}`]).config);
      report.add('imported', `bridge ${name}`);
    } catch (error) {
      settings.table(`bridges.${name}`).disabledBecause = explain(error);
      report.add('skipped', `bridge ${name} is written as a comment: ${explain(error)}`, line);
    }
  }
  try {
    const loaded = stage();
    await check(loaded, (warning) => report.add('differs', explain(warning)));
    return loaded;
  } catch (error) {
    report.add('errors', explain(error));
    return undefined;
  }
}

/**
 * Opens mosquitto.db and adds its content to the report. A bridge that failed validation is commented out in the
 * settings, but its queue is still imported.
 */
function openDatabase(
  { database: path, bridges, checksRetainSource }: Converted,
  { config }: LoadedConfig,
  conversion: Conversion,
  givenHostname: string | undefined,
): MosquittoDb | undefined {
  const identify = (sessions: Iterable<string>): ReadonlyMap<string, string> =>
    identifyBridges(bridges, sessions, { given: givenHostname, local: hostname() }, conversion);
  if (path === undefined) return void identify([]);
  const database = openMosquittoDb(path, config, identify);
  for (const section of ['imported', 'differs', 'skipped'] as const)
    for (const line of database.report[section]) conversion.report.add(section, line);
  const withheld = checksRetainSource ? database.withheldTopics() : [];
  if (withheld.length > 0)
    conversion.report.requireAcceptance(
      'check_retain_source',
      `Mosquitto withholds ${plural(withheld.length, 'retained message')} (such as ${withheld.slice(0, 3).join(', ')}) whose publisher lacks permission, and RobustMQ delivers them. Delete them in Mosquitto with mosquitto_pub -r -n`,
      undefined,
    );
  return database;
}

const PROGRESS_EVERY_MS = 5_000;

function progressPrinter(print: ImportDeps['print']): (text: string) => void {
  let lastMs = systemClock.now();
  return (text) => {
    if (systemClock.now() - lastMs < PROGRESS_EVERY_MS) return;
    lastMs = systemClock.now();
    print(labelled('writing', [text]).join(''));
  };
}

/** Returns what the operator must do before the import. A dry run works regardless. */
function* obstaclesTo({ pidFile }: Converted, dataPath: string): Generator<string> {
  if (isRunning(pidFile)) yield 'Mosquitto is running, and saves mosquitto.db when it stops: stop it before the import';
  // The directory must be empty even if there is no mosquitto.db. Otherwise the users and rules stored in it would
  // apply in addition to the imported ones.
  const meta = join(dataPath, 'meta');
  if (existsSync(meta) && readdirSync(meta).some((name) => !name.startsWith('LOCK')))
    yield `${dataPath} is not empty: ${usedDirectoryAdvice(dataPath)}`;
}

const PACKAGE_DATA_PATH = '/var/lib/robustmq';

/** The Debian package starts its service at installation if port 1883 is free, which initializes the directory. */
export function usedDirectoryAdvice(dataPath: string): string {
  if (resolve(dataPath) !== PACKAGE_DATA_PATH)
    return 'stop its server and empty it before the import, or use another --data-path';
  const commands = [
    'systemctl stop robustmq',
    `mv -T ${PACKAGE_DATA_PATH} ${PACKAGE_DATA_PATH}.before-import`,
    `install -d -m 750 -o robustmq -g robustmq ${PACKAGE_DATA_PATH}`,
  ];
  return `the service has already run. To set its data aside, run this and repeat the import: ${commands.join(' && ')}`;
}

function isRunning(pidFile: string | undefined): boolean {
  try {
    const pid = Number(readFileSync(pidFile ?? '', 'utf8'));
    return readFileSync(`/proc/${pid}/comm`, 'utf8').startsWith('mosquitto');
  } catch {
    return false; // no pid file, no such process, or not Linux
  }
}
