// The entry point of the executable. V8 and glibc read their options only at startup, so it first acts as a launcher,
// and replaces its process. That process and its children are started with the arguments that Node would take:
//
//   EXECUTABLE EXECUTABLE/FILE ARGUMENT…
//   EXECUTABLE --input-type=module --eval SCRIPT -- ARGUMENT…
//
// Node's options travel in NODE_OPTIONS. If the executable accepted --node-options, Node would obey it anywhere in the
// arguments, even in the payload of `publish`.
import { writeFileSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { getAsset, getAssetKeys } from 'node:sea';
import { BUILT_IN_OPTION, VALUES } from '../launcher-values.mjs';
import { loadAddon } from './embedded-addon.mjs';
import { runModule } from './embedded-modules.mjs';
import { launchSettings } from './launch-settings.mjs';
import { printManual } from './manual.mjs';

const { argv0, execPath } = process;
const args = process.argv.slice(2);

if (dirname(args[0] ?? '') === execPath) {
  process.argv.splice(1, 1);
  restoreNodeOptions(process.env);
  nameProcess(basename(args[0], '.mjs'));
  globalThis[Symbol.for('robustmq.loadAddon')] = loadAddon;
  runModule(entryOf(args[0], args[1]));
} else if (args[0] === '--input-type=module' && args[1] === '--eval') {
  process.argv.splice(1, 5);
  runModule(resolve('[eval]'), args[2]);
} else if (args[0] === '--licenses') {
  console.log(getAsset('licenses.txt', 'utf8'));
} else if (args[0] === '--manual') {
  printManual(args[1]);
} else {
  launch(['meta-only', 'broker-only'].find((name) => name === basename(argv0)) ?? 'robust-server');
}

/** As in launcher.sh, commands run through a program that caches their bytecode. */
function entryOf(program, command = '-') {
  const caching = program.replace(/\.mjs$/, '.command.mjs');
  const mayServe = command.startsWith('-') || VALUES.SERVER_COMMANDS.split('|').includes(command);
  return mayServe || !getAssetKeys().includes(basename(caching)) ? program : caching;
}

function launch(program) {
  try {
    const { options, env } = launchSettings(process.env);
    env.ROBUSTMQ_ADDED_OPTIONS = ` ${options.join(' ').replace(BUILT_IN_OPTION, '')}`;
    env.NODE_OPTIONS = (env.NODE_OPTIONS ?? '') + env.ROBUSTMQ_ADDED_OPTIONS;
    process.execve(execPath, [argv0, join(execPath, `${program}.mjs`), ...args], env);
  } catch (error) {
    console.error(`${program}: ${error.message}`);
    process.exit(64);
  }
}

/**
 * Sets the name that pgrep, top and ss show. Setting process.title would also overwrite the arguments that ps shows.
 * Listener processes have a name of their own, so that `pkill -HUP robust-server` signals only the server.
 */
function nameProcess(program) {
  try {
    // Unlike /proc/self/comm, this stays writable if the executable has capabilities.
    writeFileSync('/proc/thread-self/comm', program === 'listener-process' ? 'robust-listener' : program);
  } catch {
    // /proc is missing or read-only, and the program works without a name.
  }
}

/** Moves the launcher's options to execArgv, where the server finds its heap limit, so that no child inherits them. */
function restoreNodeOptions(env) {
  const added = env.ROBUSTMQ_ADDED_OPTIONS;
  if (added === undefined) return;
  delete env.ROBUSTMQ_ADDED_OPTIONS;
  env.NODE_OPTIONS = env.NODE_OPTIONS.slice(0, -added.length);
  process.execArgv.push(...(added.match(/\S+/g) ?? []));
}
