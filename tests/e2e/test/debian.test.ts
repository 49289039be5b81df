// The Debian package, the commands of docs/install.md and the Dockerfile's final stage, each in a throwaway root.

import { execFile } from 'node:child_process';
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { cp, mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { itWith } from '../src/it-with.js';
import { blocksIn, commandsIn } from '../src/manual.js';
import { repositoryRoot } from '../src/server-process.js';
import { canCreateRoot, ThrowawayRoot } from '../src/throwaway-root.js';

const run = promisify(execFile);
const isPossible =
  ['/usr/bin/apt', '/usr/bin/systemctl', '/usr/bin/mosquitto_sub'].every((path) => existsSync(path)) && canCreateRoot();
if (!isPossible)
  process.stderr.write(
    'skipped: the Debian package, which needs root, overlayfs, apt, systemd and mosquitto-clients\n',
  );

const CONFIG = '/etc/robustmq/robust-server.toml';
const SECRET = '/etc/robustmq/grpc.secret';
const SERVER_PID = 'cat /run/robustmq.service.pid';
const SUBSCRIBER = 'mosquitto_sub -c -i display -q 1 -t plant/#';
const manual = commandsIn(repositoryRoot, 'docs/install.md');

function fromManual(start: string): string {
  const command = manual.find((line) => line.startsWith(start));
  if (command === undefined) throw new Error(`docs/install.md has no command that starts with ${start}`);
  return command;
}

/** Repeats a command for up to a minute until it succeeds. */
const retried = (command: string) => `for _ in $(seq 300); do ${command} && exit; sleep 0.2; done; exit 1`;
const READY = retried('mosquitto_pub -t ready -n 2>/dev/null');

let packages = '';
let deb = '';

async function rootWithSystemd(): Promise<ThrowawayRoot> {
  const root = await ThrowawayRoot.create(packages);
  await root.run(`mv /usr/bin/systemctl /usr/bin/systemctl.real && install systemctl.sh /usr/bin/systemctl
    mkdir -p /run/systemd/system`);
  return root;
}

(isPossible ? describe : describe.skip)('the Debian package', () => {
  beforeAll(async () => {
    packages = await mkdtemp(join(tmpdir(), 'robustmq-deb-'));
    const build = `import { writeDeb } from '${repositoryRoot}/scripts/distribution/debian.mjs'; await writeDeb('${packages}', 'none');`;
    await run(process.execPath, ['--input-type=module', '--eval', build]);
    deb = (await readdir(packages)).find((file) => file.endsWith('.deb')) ?? '';
    await cp(new URL('../src/systemctl.sh', import.meta.url), join(packages, 'systemctl.sh'));
    await run('chmod', ['755', packages]);
  }, 300_000);
  afterAll(() => rm(packages, { recursive: true, force: true }));

  it('is installed, upgraded, removed and purged without a terminal, and loses no message', async () => {
    await using root = await rootWithSystemd();
    await root.run(fromManual('apt install').replace('amd64', '$(dpkg --print-architecture)'));
    await root.run(READY);
    await root.run(`systemctl is-enabled robustmq && ! systemctl is-enabled robustmq-backup.timer`);
    expect(await root.run(`stat -c '%U:%G %a' ${CONFIG} /var/lib/robustmq`)).toBe(
      'root:robustmq 640\nrobustmq:robustmq 750\n',
    );
    expect(await root.run(`$(readlink /proc/$(${SERVER_PID})/exe) --version`)).toMatch(/^v24\./);
    expect(await root.run('cd /usr/lib/systemd/system && systemd-analyze verify robustmq*')).toBe('');
    await root.run(`${SUBSCRIBER} -E && mosquitto_pub -q 1 -t plant/press -m installed`);

    await root.run(`printf '[log]\\nlevel = "debug"\\n' >> ${CONFIG}`);
    for (const start of ['robust-server status', 'systemctl reload', 'systemctl enable --now robustmq-backup'])
      await root.run(fromManual(start));
    await root.run('systemctl start robustmq-backup && robust-server backups check --from /var/backups/robustmq');

    for (const command of ['users add eve --role admin', 'backup create --to /tmp/stolen', 'dashboard'])
      await expect(root.run(`echo a-long-password | runuser -u nobody -- robust-server ${command}`)).rejects.toThrow(
        'the shared secret is missing',
      );
    await expect(root.run(`runuser -u nobody -- cat ${SECRET}`)).rejects.toThrow('Permission denied');

    // The next version ships another default configuration, which must not cause a prompt.
    const before = await root.run(SERVER_PID);
    await root.run(`dpkg-deb --raw-extract ${deb} /tmp/next && cd /tmp
      sed -i 's/^Version: .*/&+1/' next/DEBIAN/control && echo '# changed' >> next/usr/share/robustmq/robust-server.toml
      dpkg-deb -Znone --build next next.deb && rm -r next && dpkg --install next.deb && rm next.deb`);
    await root.run(READY);
    expect(await root.run(SERVER_PID)).not.toBe(before);
    expect(await root.run(`tail -n 1 ${CONFIG}`)).toBe('level = "debug"\n');
    await root.run('mosquitto_pub -q 1 -t plant/press -m upgraded');

    // A server that would not start again keeps running.
    const upgraded = await root.run(SERVER_PID);
    const refusal =
      await root.run(`cp ${CONFIG} /tmp/valid.toml && printf '[start]\\ndeadline_ms = 1000\\n' >> ${CONFIG}
      dpkg-reconfigure robustmq 2>&1; cat /tmp/valid.toml > ${CONFIG}`);
    expect(refusal).toMatch(
      /write deadline = "1s" in \[start\].*the server was not restarted.*backups may fail.*dpkg-reconfigure robustmq/s,
    );
    expect(await root.run(SERVER_PID)).toBe(upgraded);

    await root.run('systemctl stop robustmq');
    // The variables of the service are checked too. This process stands in for a server that has accepted them.
    const ofVariable = await root.run(`export LC_ALL=C.UTF-8
      ROBUSTMQ_ZONE="it's $(printf '\\351') (" ROBUSTMQ_START__DEADLINE_MS=2000 sh -c '
      echo $$ >/run/robustmq.service.pid; env -u ROBUSTMQ_ZONE -u ROBUSTMQ_START__DEADLINE_MS dpkg-reconfigure robustmq 2>&1
      rm /run/robustmq.service.pid'`);
    expect(ofVariable).toMatch(/write ROBUSTMQ_START__DEADLINE=2s.*the server was not restarted/s);
    const ofFlags = await root.run(`sh -c 'echo $$ >/run/robustmq.service.pid; dpkg-reconfigure robustmq 2>&1
      rm /run/robustmq.service.pid' start --set "zone=it's" --set start.deadline_ms=2000 --set=journal.retention_ms=3000`);
    expect(ofFlags).toMatch(/--set start.deadline=2s.*--set journal.retention=3s.*the server was not restarted/s);
    const whileStopped = await root.run(`echo 'unknown = 1' >> ${CONFIG}
      dpkg-reconfigure robustmq 2>&1; cat /tmp/valid.toml > ${CONFIG}`);
    expect(whileStopped).toContain('it may not start');
    const asRoot = root.start(`exec robust-server start --config ${CONFIG}`);
    await asRoot.until(/running as root.*"msg":"ready"/s);
    await root.run(`robust-server stop --config ${CONFIG}`);
    await asRoot.ended;
    expect(await root.run('find /var/lib/robustmq -user root')).toBe('');

    await root.run(`dpkg --remove robustmq && test -e ${CONFIG} && ! systemctl is-active robustmq`);
    expect(await root.run('apt-get purge --yes robustmq')).toContain('/var/lib/robustmq contains data and was kept');
    expect(await root.run("find /etc /usr/lib /usr/bin -maxdepth 4 -name 'robust[m-]*'")).toBe('');
    await root.run(`ls /var/backups/robustmq/*.json && dpkg --install ${deb}`);
    await root.run(READY);
    expect(await root.run(`${SUBSCRIBER} -C 2 -W 60`)).toBe('installed\nupgraded\n');
  }, 300_000);

  it('shortens a retention with `systemctl reload` only once the file confirms it', async () => {
    await using root = await rootWithSystemd();
    await root.run(`dpkg --install ${deb}`);
    await root.run(READY);
    const example = blocksIn(repositoryRoot, 'docs/configure.md').find(({ text }) => text.startsWith('confirm'));
    const reloadWith = (text = '') =>
      root.run(`cp -n ${CONFIG} /tmp/installed.toml; echo '${text}' | cat /tmp/installed.toml - > ${CONFIG}
        ${fromManual('systemctl reload')}`);
    const inEffect = () => root.run(`robust-server config export --config ${CONFIG}`);
    await expect(reloadWith(example?.text.replace(/^confirm.*/, ''))).rejects.toThrow('may delete messages');
    expect(await inEffect()).not.toContain('retention');
    await reloadWith(example?.text);
    expect(await inEffect()).toContain('retention = "3d"');
  }, 300_000);

  it('leaves an existing configuration alone, and stays disabled while another broker has the port', async () => {
    await using root = await rootWithSystemd();
    await root.run(`mkdir /etc/robustmq && echo 'node_id = 7' > ${CONFIG}`);
    await root
      .start(`perl -MIO::Socket::INET -e '$| = 1; $s = IO::Socket::INET->new(LocalPort => 1883, Listen => 1);
      print "listening"; sleep'`)
      .until(/listening/);
    expect(await root.run(`dpkg --install ${deb}`)).toContain('port 1883 is in use');
    await root.run(`dpkg-reconfigure robustmq && ! systemctl is-enabled robustmq && ! systemctl is-active robustmq`);
    expect(await root.run(`cat ${CONFIG}`)).toBe('node_id = 7\n');
    // An installation without the file gets none, because its server generates a secret.
    await root.run(`rm ${SECRET} && dpkg --install ${deb} && test ! -e ${SECRET}`);
  });

  it('is not needed for the service: the program of an archive sets one up', async () => {
    await using root = await rootWithSystemd();
    const commands = [fromManual('robust-server service'), fromManual('systemctl enable --now robustmq')];
    await root.run(`dpkg-deb --extract ${deb} /opt/unpacked && cd /opt/unpacked/usr/lib/robustmq && PATH=$PWD/bin:$PATH
      ${commands.join('\n')}`);
    await root.run(READY);
    expect(await root.run('ls /var/lib/robustmq')).toContain('journal');
  });

  it("is installed by the Dockerfile's final stage, whose image serves, is healthy and can be extended", async () => {
    await using root = await ThrowawayRoot.create(packages);
    const { stdout: npm } = await run('sh', ['-c', 'command -v npm']);
    await cp(dirname(dirname(realpathSync(npm.trim()))), join(packages, 'npm'), { recursive: true });
    const dockerfile = readFileSync(join(repositoryRoot, 'docker/Dockerfile'), 'utf8').replaceAll('\\\n', '');
    const stage = dockerfile.slice(dockerfile.lastIndexOf('\nFROM '));
    for (const [, kind, rest = ''] of stage.matchAll(/^(RUN|COPY)(?: --\S+)* (.*)$/gm)) {
      const target = rest.split(' ').at(-1);
      await root.run(kind === 'RUN' ? rest : `mkdir -p ${target} && cp -r npm/. ${target}`);
    }
    const field = (name: string) => new RegExp(`^${name} (.*)$`, 'm').exec(stage)?.[1] ?? '';
    const words = (name: string) => JSON.parse(field(name).replace(/^[^[]*/, '')).join(' ');
    expect(await root.run('ls /etc/robustmq')).toBe(''); // a secret in an image is public

    const guide = commandsIn(repositoryRoot, 'docs/docker.md');
    const [, mount, variable] = /conf:(\S+):ro" -e (\S+)/.exec(guide.join('\n')) ?? [];
    const config = blocksIn(repositoryRoot, 'docs/docker.md').find(({ language }) => language === 'toml');
    await root.run(`mkdir /tmp/conf && echo '${config?.text}' > /tmp/conf/robust-server.toml
      mount --bind -o ro /tmp/conf ${mount}`);
    const env = `HOME=/home/node ${field('ENV')} ${variable}`;
    const inContainer = (command: string) =>
      `chroot --userspec=${field('USER')} / env -C ${field('WORKDIR')} ${env} ${command}`;

    await expect(root.run(inContainer(words('HEALTHCHECK')))).rejects.toThrow('exited with 69');
    const server = root.start(inContainer(`${words('ENTRYPOINT')} ${words('CMD')}`));
    await server.until(/"msg":"ready"/);
    await root.run(`mosquitto_pub -q 1 -r -t plant/press -m on && ${inContainer(words('HEALTHCHECK'))}`);
    expect(await root.run('id -u node && stat -c %u /data/journal')).toBe('1000\n1000\n');

    let output = '';
    for (const [, command = ''] of guide.join('\n').matchAll(/^docker exec robustmq (.*)$/gm))
      output += await root.run(inContainer(command));
    expect(await root.run('ls /backup')).not.toBe('');
    // Through a published port, the browser uses the link's host, but does not connect from the loopback address.
    const [, code] = /^http:\/\/127\.0\.0\.1:8080\/#in=(\S+)$/m.exec(output) ?? [];
    const logIn = `const headers = { origin: "http://127.0.0.1:8080", "content-type": "application/json" };
      const options = { method: "POST", headers, localAddress: "192.0.2.1" };
      http.request(headers.origin + "/api/v2/login", options, (reply) => reply.pipe(process.stdout)).end(JSON.stringify({ code: "${code}" }))`;
    expect(await root.run(`ip address add 192.0.2.1/32 dev lo && node -e '${logIn}'`)).toContain('"role":"admin"');

    const load = (name: string, exported: string) =>
      root.run(
        `cd /opt/robustmq/lib && node --input-type=module -e "console.log((await import('${name}')).${exported})"`,
      );
    expect(await load('@aws-sdk/client-s3', 'S3Client.name')).toMatch(/^S3Client/);
    expect(await load('ioredis', 'Redis.name')).toContain('Redis');
    expect(await load('pg', 'Client.name')).toContain('Client');
    await root.run(`mkdir /tmp/pg && cd /tmp/pg && echo '{"name":"pg","version":"8.99.0"}' > package.json
      echo 'exports.origin = "derived"' > index.js && npm install --offline --install-links --prefix /opt /tmp/pg`);
    expect(await load('pg', 'origin')).toBe('derived\n');
  }, 300_000);

  it('has an SBOM with Node, the storage clients and the libraries of every bundle', () => {
    const sbom = JSON.parse(readFileSync(join(packages, deb.replace(/deb$/, 'cdx.json')), 'utf8'));
    const components: { readonly name: string; readonly purl: string }[] = sbom.components;
    expect(sbom).toMatchObject({ bomFormat: 'CycloneDX', metadata: { component: { name: 'robustmq' } } });
    const names = components.map(({ name }) => name);
    expect(names).toEqual(expect.arrayContaining(['node', 'pg', '@aws-sdk/client-s3', '@grpc/grpc-js', 'preact']));
    expect(names).not.toContain('jest');
    expect(new Set(components.map(({ purl }) => purl)).size).toBe(components.length);
  });

  itWith('lintian', 'a check of the Debian package')(
    'passes lintian',
    async () => {
      const uncompressed = 'uses-no-compression-for-control-tarball,uses-no-compression-for-data-tarball';
      // These checks search all strings in Node, and their tags are overridden or hidden.
      const skipped = '--dont-check-part=libraries/embedded,binaries/spelling';
      const args = ['--fail-on=none', `--suppress-tags=${uncompressed}`, skipped, join(packages, deb)];
      expect((await run('lintian', args)).stdout).toBe('');
    },
    300_000,
  );
});
