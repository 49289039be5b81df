import { once } from 'node:events';
import { request } from 'node:http';
import { connect, createServer } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { Health } from '../src/health.js';
import { type HttpServer, startHttpServer } from '../src/http-server.js';
import { createMetrics } from '../src/metrics.js';

const open: HttpServer[] = [];
afterEach(async () => {
  for (const one of open.splice(0)) await one.close();
});

const nextTurn = () => new Promise<void>((resolve) => setImmediate(resolve));

async function start(status: () => object = () => ({ nodeId: 1 })) {
  const health = new Health({ checks: ['quorum', 'storage'] });
  const metrics = createMetrics({ node: '1' });
  const server = await startHttpServer({ bind: { host: '127.0.0.1', port: 0 } }, { health, metrics, status });
  open.push(server);
  const get = (path: string, init?: RequestInit) => fetch(`http://127.0.0.1:${server.address.port}${path}`, init);
  return { server, health, metrics, get };
}

describe('/health/ready', () => {
  it('is 503 with reasons until every check passes, and again during shutdown', async () => {
    const { health, get } = await start();
    const first = await get('/health/ready');
    expect(first.status).toBe(503);
    expect(first.headers.get('cache-control')).toBe('no-store');
    expect(await first.json()).toEqual({
      status: 'not ready',
      checks: {
        quorum: { ok: false, reason: 'not started yet' },
        storage: { ok: false, reason: 'not started yet' },
      },
    });
    let leader: number | undefined;
    health.bind('storage', async () => ({ ok: true, detail: 'journal' }));
    health.bind('quorum', () =>
      leader ? { ok: true, detail: `led by ${leader}` } : { ok: false, reason: 'no leader' },
    );
    expect(await (await get('/health/ready')).json()).toMatchObject({ checks: { quorum: { reason: 'no leader' } } });
    leader = 1;
    const ready = await get('/health/ready');
    expect(ready.status).toBe(200);
    expect(await ready.json()).toMatchObject({ status: 'ready', checks: { quorum: { ok: true, detail: 'led by 1' } } });
    health.stopping();
    expect((await get('/health/ready')).status).toBe(503);
    expect((await get('/health/live')).status).toBe(200);
  });

  it('is 503 on a healthy standby node', async () => {
    const { health, get } = await start();
    health.bind('quorum', () => ({ ok: true }));
    health.standBy('node 2 is the broker');
    const body = { status: 'standing by', waitsFor: 'node 2 is the broker', checks: { quorum: { ok: true } } };
    for (const [path, code] of [
      ['/health/ready', 503],
      ['/health/node', 200],
    ] as const) {
      const answer = await get(path);
      expect([answer.status, await answer.json()]).toEqual([code, body]);
    }
    health.bind('quorum', () => ({ ok: false, reason: 'no leader' }));
    expect((await get('/health/node')).status).toBe(503);
    health.bind('quorum', () => ({ ok: true }));
    health.standBy(undefined); // once active, unstarted components count as missing
    expect((await get('/health/node')).status).toBe(503);
  });

  it('reports a dependency that all nodes lack as degraded', async () => {
    const { health, get } = await start();
    let others = 'go without it as well';
    health.bind('storage', () => ({ ok: true }));
    health.bind('quorum', () => ({ ok: false, reason: 'no leader' }));
    health.spare(['quorum'], () => others === 'go without it as well');
    const answer = await get('/health/ready');
    expect(answer.status).toBe(200);
    expect(await answer.json()).toEqual({
      status: 'ready',
      checks: { quorum: { ok: true, degraded: true, detail: 'no leader' }, storage: { ok: true } },
    });
    others = 'have it';
    expect((await get('/health/ready')).status).toBe(503);
    expect([await health.fails(['quorum']), await health.fails(['storage', 'not bound'])]).toEqual([true, false]);
    others = 'go without it as well';
    expect(await health.fails(['quorum'])).toBe(true); // fails() ignores the exemption
    health.bind('storage', () => ({ ok: false, reason: 'the disk is full' }));
    expect((await get('/health/ready')).status).toBe(503);
    const forget = health.mark();
    health.spare(['storage'], () => true);
    expect((await get('/health/ready')).status).toBe(200);
    forget();
    expect((await get('/health/ready')).status).toBe(503);
  });

  it('ending a part removes its checks and exemptions, and keeps what others have bound meanwhile', async () => {
    const health = new Health({ checks: ['storage'] });
    const part = health.part();
    part.bind('storage', () => ({ ok: true }));
    part.spare(['quorum'], () => true);
    health.bind('quorum', () => ({ ok: false, reason: 'no leader' }));
    expect((await health.report()).status).toBe('ready');
    part.end();
    part.bind('late', () => ({ ok: true }));
    expect((await health.report()).checks).toEqual({
      storage: { ok: false, reason: 'not started yet' },
      quorum: { ok: false, reason: 'no leader' },
    });
  });

  it('treats a check that throws or times out as failed', async () => {
    const clock = new ManualClock();
    const health = new Health({ checks: ['throws', 'hangs', 'rejects'], clock });
    health.bind('throws', () => {
      throw new TypeError('broken');
    });
    health.bind('rejects', () => Promise.reject(new TypeError('also broken')));
    health.bind('hangs', () => new Promise(() => {}));
    const report = health.report();
    await clock.advanceAndSettle(1000);
    expect((await report).checks).toEqual({
      throws: { ok: false, reason: 'broken' },
      rejects: { ok: false, reason: 'also broken' },
      hangs: { ok: false, reason: 'no response within 1000 ms', serves: 'unknown' },
    });
    expect(clock.pendingTimers).toBe(0);
  });
});

describe('the HTTP server', () => {
  it('reports a failed process as not live', async () => {
    const { health, get } = await start();
    health.failed('the log could not be synced');
    const live = await get('/health/live');
    expect([live.status, await live.json()]).toEqual([
      503,
      { status: 'failed', reason: 'the log could not be synced' },
    ]);
    expect((await get('/health/ready')).status).toBe(503);
  });

  it('handles status, HEAD, unknown paths and other methods', async () => {
    const { get } = await start();
    expect(await (await get('/status?verbose')).json()).toEqual({ nodeId: 1 });
    const head = await get('/health/live', { method: 'HEAD' });
    expect([head.status, await head.text()]).toEqual([200, '']);
    const lost = await get('/etc/passwd');
    expect([lost.status, await lost.json()]).toEqual([404, expect.objectContaining({ error: 'not found' })]);
    const post = await get('/status', { method: 'POST', body: 'x'.repeat(100_000) });
    expect([post.status, post.headers.get('allow')]).toEqual([405, 'GET, HEAD']);
  });

  it('accepts an absolute request target, as some proxies send', async () => {
    const { server } = await start();
    const asked = request({ port: server.address.port, path: 'http://node1.example.net:8080/status' }).end();
    const [answer] = await once(asked, 'response');
    expect(answer.statusCode).toBe(200);
    answer.resume();
  });

  it('returns 500 if a handler fails, and keeps serving', async () => {
    const { get } = await start(() => {
      throw new TypeError('no status');
    });
    expect((await get('/status')).status).toBe(500);
    expect((await get('/health/live')).status).toBe(200);
  });

  it('coalesces concurrent requests, and skips disconnected clients', async () => {
    let made = 0;
    let finish = () => {};
    const { server, get } = await start(() => {
      made++;
      return new Promise<object>((resolve) => {
        finish = () => resolve({ made });
      });
    });
    const ask = async (requests: number) => {
      const socket = connect(server.address.port, '127.0.0.1').setEncoding('utf8');
      await new Promise((resolve) => socket.write('GET /status HTTP/1.1\r\nHost: a\r\n\r\n'.repeat(requests), resolve));
      return socket;
    };
    const many = await Promise.all([1, 1, 1, 1, 50].map(ask));
    for (let i = 0; i < 2; i++) await get('/health/live'); // sent last, so the server has read the others
    many.pop()?.destroy();
    for (let i = 0; i < 2; i++) await get('/health/live');
    const answers = many.map(
      (socket) => new Promise((resolve) => socket.once('data', (text) => resolve(String(text).slice(-11)))),
    );
    finish();
    expect(await Promise.all(answers)).toEqual(Array(4).fill('{"made":1}\n'));
    await get('/health/live');
    expect(made).toBe(1);
    for (const socket of many) socket.destroy();
  });

  it('coalesces requests from many connections, even if the handler is synchronous', async () => {
    let made = 0;
    const { server } = await start(() => ({ made: ++made }));
    const sockets = Array.from({ length: 20 }, () => connect(server.address.port, '127.0.0.1').setEncoding('utf8'));
    await Promise.all(sockets.map((socket) => new Promise((resolve) => socket.once('connect', resolve))));
    const answered = sockets.map(async (socket) => {
      socket.write('GET /status HTTP/1.1\r\nHost: a\r\n\r\n'.repeat(20));
      let text = '';
      for await (const chunk of socket) {
        text += chunk;
        if (text.match(/"made"/g)?.length === 20) break;
      }
    });
    await Promise.all(answered);
    expect(made).toBeLessThan(200); // out of 400 requests
  });

  it('handles the requests of one connection in order', async () => {
    let atOnce = 0;
    let made = 0;
    const { server } = await start(async () => {
      expect(++atOnce).toBe(1);
      await nextTurn();
      atOnce--;
      return { made: ++made };
    });
    const socket = connect(server.address.port, '127.0.0.1').setEncoding('utf8');
    socket.write('GET /status HTTP/1.1\r\nHost: a\r\n\r\n'.repeat(20));
    let text = '';
    for await (const chunk of socket) {
      text += chunk;
      if (text.includes('{"made":20}')) break;
    }
    expect(text.match(/\{"made":\d+\}/g)).toEqual(Array.from({ length: 20 }, (_, i) => `{"made":${i + 1}}`));
  });

  it('accepts a probe despite any number of incomplete requests, which time out', async () => {
    const { server, get } = await start();
    const { port } = server.address;
    const half = await Promise.all(
      Array.from({ length: 80 }, async () => {
        const socket = connect(port, '127.0.0.1').on('error', () => {});
        await once(socket, 'connect');
        socket.write('GET /status HTTP/1.1\r\nHost: a\r\n');
        return socket.resume();
      }),
    );
    expect((await get('/health/live')).status).toBe(200);
    await Promise.all(half.map((socket) => socket.closed || once(socket, 'close')));
  }, 20_000);

  it('rejects a request with a body without reading it', async () => {
    const { server } = await start();
    const socket = connect(server.address.port, '127.0.0.1').on('error', () => {});
    socket.write('POST /status HTTP/1.1\r\nHost: a\r\nContent-Length: 3000000000\r\n\r\n');
    const [answer] = await once(socket, 'data');
    expect(String(answer)).toMatch(/^HTTP\/1.1 405 /);
    await once(socket, 'close');
  });

  it('names the address when its port is in use', async () => {
    const squatter = createServer();
    await new Promise<void>((resolve) => squatter.listen({ host: '127.0.0.1', port: 0 }, resolve));
    const { port } = squatter.address() as { port: number }; // it listens
    const bind = { host: '127.0.0.1', port };
    const deps = { health: new Health({ checks: [] }), metrics: createMetrics(), status: () => ({}) };
    await expect(startHttpServer({ bind }, deps)).rejects.toMatchObject({
      code: 'PORT_IN_USE',
      message: expect.stringContaining(`127.0.0.1:${port}: the port is in use`),
    });
    await new Promise((resolve) => squatter.close(resolve));
  });
});

describe('/metrics', () => {
  it('reads the callbacks at every scrape, and includes the process metrics', async () => {
    const { metrics, get } = await start();
    let published = 1;
    metrics.counter({ name: 'robustmq_published_total', help: 'Messages published.' }, () => published);
    metrics.gauge({ name: 'robustmq_sessions', help: 'Sessions.' }, () => [
      { labels: { state: 'on"line' }, value: 2 },
      { labels: { state: 'offline' }, value: 3 },
    ]);
    const appends = metrics.histogram({ name: 'robustmq_append_seconds', help: 'Appends.', buckets: [0.1, 1] });
    for (const seconds of [0.5, 0.1, 2]) appends.observe(seconds);
    published++;
    const response = await get('/metrics');
    expect(response.headers.get('content-type')).toContain('text/plain');
    const lines = (await response.text()).split('\n');
    expect(lines).toEqual(
      expect.arrayContaining([
        '# TYPE robustmq_published_total counter',
        'robustmq_published_total{node="1"} 2',
        '# TYPE robustmq_sessions gauge',
        'robustmq_sessions{state="on\\"line",node="1"} 2',
        'robustmq_sessions{state="offline",node="1"} 3',
      ]),
    );
    const begin = lines.indexOf('# TYPE robustmq_append_seconds histogram');
    expect(lines.slice(begin + 1, begin + 6)).toEqual([
      'robustmq_append_seconds_bucket{le="0.1",node="1"} 1',
      'robustmq_append_seconds_bucket{le="1",node="1"} 2',
      'robustmq_append_seconds_bucket{le="+Inf",node="1"} 3',
      'robustmq_append_seconds_sum{node="1"} 2.6',
      'robustmq_append_seconds_count{node="1"} 3',
    ]);
    // The first scrape starts sampling. Delays include prom-client's resolution of 10 ms.
    const p99 = /^nodejs_eventloop_lag_p99_seconds\{.*\} (.*)$/m;
    expect(lines.join('\n')).toMatch(/^nodejs_eventloop_lag_p99_seconds\{node="1"\} 0$/m);
    let measured = 0;
    const scrape = async () => {
      await pause(50); // each scrape resets the histogram, and a first sample takes 20 ms
      measured = Number(p99.exec(await (await get('/metrics')).text())?.[1]);
    };
    await until(() => measured !== 0, { step: scrape });
    expect(measured).toBeGreaterThan(0.005);
    expect(lines.some((line) => line.startsWith('process_resident_memory_bytes'))).toBe(true);
  });

  it('allows a name to be reused after its component has stopped', async () => {
    const metrics = createMetrics();
    metrics.gauge({ name: 'stays', help: '.' }, () => 1);
    const first = metrics.part();
    first.gauge({ name: 'comes_again', help: '.' }, () => 2);
    first.histogram({ name: 'comes_again_seconds', help: '.', buckets: [1] });
    first.end();
    first.gauge({ name: 'comes_late', help: '.' }, () => 2); // from an abandoned startup
    expect(await metrics.expose()).not.toContain('comes_');
    const second = metrics.part();
    second.gauge({ name: 'comes_again', help: '.' }, () => 3);
    second.gauge({ name: 'comes_late', help: '.' }, () => 3);
    second.histogram({ name: 'comes_again_seconds', help: '.', buckets: [1] });
    first.end(); // must not unregister the new owner's metric
    expect((await metrics.expose()).split('\n')).toEqual(expect.arrayContaining(['stays 1', 'comes_again 3']));
  });

  it('rejects a duplicate name', () => {
    const metrics = createMetrics();
    metrics.counter({ name: 'twice_total', help: '.' }, () => 0);
    expect(() => metrics.gauge({ name: 'twice_total', help: '.' }, () => 0)).toThrow('already been registered');
  });
});
