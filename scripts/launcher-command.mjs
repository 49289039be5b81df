// Runs a command of the bundle with cached bytecode. scripts/launchers.mjs fills in the program's name.
//
// Compiling is most of a command's CPU time. Node 20 has no compile cache, and that of later versions holds only
// top-level code, because it is written before anything runs. A vm.Script can be cached afterwards, with every function
// that has run. So the bundle runs as a script here, without the banner of scripts/bundling.mjs, which needs a module.
//
// The cache file has a u32 (big-endian), a line with the commands that the bytecode covers, and the bytecode. The u32 is
// the CRC-32 of the bundle and of the rest of the file: V8 checks only the length of the source, and crashes on damage.

if (process.getBuiltinModule === undefined) {
  console.error(`__APP__: Node.js 20.19, or 22.3 or newer, is needed, and this is ${process.version}: install Node 24`);
  process.exit(69);
}

// An import would evaluate the getters of these modules, which load others.
const { closeSync, fstatSync, mkdirSync, openSync, readFileSync, renameSync, rmSync, writeFileSync } =
  process.getBuiltinModule('node:fs');
const { createRequire } = process.getBuiltinModule('node:module');
const { dirname, join } = process.getBuiltinModule('node:path');
const { getRawAsset, isSea } = process.getBuiltinModule('node:sea');
const { fileURLToPath } = process.getBuiltinModule('node:url');
const { Script } = process.getBuiltinModule('node:vm');
const { crc32 } = process.getBuiltinModule('node:zlib');

const BUNDLE = 'robust-server.mjs';
const BANNER_END = 'import(id);\n';
const CHECKSUM_BYTES = 4;

const beside = (name) => new URL(name, import.meta.url);
const { NODE_COMPILE_CACHE, NODE_DISABLE_COMPILE_CACHE, NODE_OPTIONS } = process.env;

process.argv[1] = fileURLToPath(beside('__APP__.mjs'));
globalThis[Symbol.for('robustmq.program')] = '__APP__';
if (NODE_COMPILE_CACHE && !NODE_DISABLE_COMPILE_CACHE) await runCached(beside(BUNDLE), process.argv[2]);
else await import(beside(BUNDLE).href);

function runCached(url, command) {
  const bundle = isSea() ? Buffer.from(getRawAsset(BUNDLE)) : readFileSync(url);
  const bundleCrc = crc32(bundle);
  // V8 accepts bytecode only from the same version, with the same options.
  const key = JSON.stringify([url, process.version, process.arch, process.execArgv, NODE_OPTIONS]);
  const file = join(NODE_COMPILE_CACHE, `commands-${process.getuid?.()}`, crc32(key).toString(16));
  const cache = readCache(file, bundleCrc);
  const script = compile(bundle, url, cache?.bytecode);
  const covered = script.cachedDataRejected === false ? cache.commands : undefined;
  process.on('exit', (code) => {
    // A command that fails has not compiled all of its functions, and may be a typing error.
    const added = code === 0 && !covered?.includes(command) ? [command] : [];
    if (covered === undefined || added.length > 0) writeCache(file, bundleCrc, [...(covered ?? []), ...added], script);
  });
  const path = fileURLToPath(url);
  // import() does not work in a script that comes from a cache.
  return script.runInThisContext()(url.href, createRequire(url), path, fileURLToPath(beside('.')), (id) => import(id));
}

function compile(bundle, url, cachedData) {
  const start = bundle.indexOf(BANNER_END) + BANNER_END.length;
  const head = "(async function (__bundleUrl, require, __bundleFile, __bundleFolder, __bundleImport) { 'use strict';";
  const lineBreaks = bundle.toString('latin1', 0, start).replace(/.+/g, ''); // keeps the line numbers of stack traces
  return new Script(`${head}${lineBreaks}${bundle.toString('latin1', start)}})`, { filename: url.href, cachedData });
}

/**
 * Returns undefined if the file is missing, damaged, or from another bundle. The same goes for a file of another
 * account, because V8 runs cached code without authenticating it.
 */
function readCache(file, bundleCrc) {
  let descriptor;
  try {
    descriptor = openSync(file);
    if (process.geteuid && fstatSync(descriptor).uid !== process.geteuid()) return undefined;
    const bytes = readFileSync(descriptor);
    const content = bytes.subarray(CHECKSUM_BYTES);
    if (bytes.readUInt32BE() !== crc32(content, bundleCrc)) return undefined;
    const end = content.indexOf('\n');
    return { commands: JSON.parse(content.toString('utf8', 0, end)), bytecode: content.subarray(end + 1) };
  } catch {
    return undefined;
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

/** A command does not fail because its cache cannot be written. */
function writeCache(file, bundleCrc, commands, script) {
  const temporary = `${file}.${process.pid}`;
  try {
    mkdirSync(dirname(file), { recursive: true });
    const line = Buffer.from(`${JSON.stringify(commands)}\n`);
    const bytes = Buffer.concat([Buffer.alloc(CHECKSUM_BYTES), line, script.createCachedData()]);
    bytes.writeUInt32BE(crc32(bytes.subarray(CHECKSUM_BYTES), bundleCrc));
    try {
      writeFileSync(temporary, bytes, { flag: 'wx', mode: 0o600 });
      renameSync(temporary, file);
    } finally {
      rmSync(temporary, { force: true });
    }
  } catch {
    // The next command compiles the bundle again.
  }
}
