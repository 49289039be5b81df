// Loaded into a server with --require. `GET /stall` returns the longest stall in milliseconds since the previous request:
// the CPU time of the main thread between two ticks of a timer, which excludes other load on the machine. `GET /heap`
// returns the bytes in use after a full collection.

const { readFileSync } = require('node:fs');

const TICK_MS = 25;
const threadMs = () => Number.parseInt(readFileSync('/proc/thread-self/schedstat', 'latin1'), 10) / 1e6;
let [lastMs, longestMs, timer] = [0, 0, undefined];

function tick() {
  const nowMs = threadMs();
  [longestMs, lastMs] = [Math.max(longestMs, nowMs - lastMs), nowMs];
}

function stall() {
  if (timer === undefined) timer = setInterval(tick, TICK_MS).unref();
  tick();
  const result = longestMs;
  longestMs = 0;
  return result;
}

function heap() {
  require('node:v8').setFlagsFromString('--expose-gc');
  require('node:vm').runInNewContext('gc')();
  return process.memoryUsage().heapUsed;
}

if (require('node:worker_threads').isMainThread)
  require('node:http')
    .createServer(({ url }, response) => response.end(String(url === '/heap' ? heap() : stall())))
    .listen(Number(process.env.BENCH_PROBE_PORT), '127.0.0.1')
    .unref();
