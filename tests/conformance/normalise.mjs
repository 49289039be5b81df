// Masks the parts of etcdctl output that may differ between equivalent clusters: ids, hashes, sizes, timings, addresses
// and the initial revision (`--base N` is subtracted from all revisions).
import { readFileSync } from 'node:fs';

const base = Number(process.argv[process.argv.indexOf('--base') + 1] ?? 0);
const REVISIONS = new Set(['revision', 'create_revision', 'mod_revision', 'compact_revision']);
const ASIDE = new Set([
  // in headers, members and statuses
  'cluster_id',
  'member_id',
  'raft_term',
  'raftTerm',
  'raftIndex',
  'raftAppliedIndex',
  'leader',
  'dbSize',
  'dbSizeInUse',
  'hash',
  'ID',
  'id',
  'name',
  'peerURLs',
  'clientURLs',
  'lease',
  'Endpoint',
  'ttl',
  'TTL',
  // in warnings of the client library
  'ts',
  'caller',
  'target',
]);

function plain(value, name = '') {
  if (REVISIONS.has(name)) return value - base;
  if (ASIDE.has(name)) return Array.isArray(value) ? value.map(() => '<aside>') : '<aside>';
  if (name === 'version' && typeof value === 'string') return '<aside>'; // the server version; key versions are numbers
  if (Array.isArray(value)) return value.map((item) => plain(item));
  if (value === null || typeof value !== 'object') return value;
  const entries = Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1));
  return Object.fromEntries(entries.map(([key, item]) => [key, plain(item, key)]));
}

function line(text) {
  if (/^[{[]/.test(text)) {
    try {
      return JSON.stringify(plain(JSON.parse(text)));
    } catch {
      return text;
    }
  }
  return text
    .replace(/^[0-9a-f]+(, (?:un)?started, )[^,]*, [^,]*, [^,]*,/, '<id>$1<name>, <urls>, <urls>,')
    .replace(/^"(ClusterID|MemberID|RaftTerm|Lease|Leader|DBSize|RaftIndex|RaftAppliedIndex)" : \d+/, '"$1" : <aside>')
    .replace(/^"Version" : "[^"]*"/, '"Version" : <aside>')
    .replace(/^"((?:Create|Mod)?Revision)" : (\d+)/, (_, name, revision) => `"${name}" : ${revision - base}`)
    .replace(/^(ETCD_INITIAL_CLUSTER)=.*/, '$1=<members>')
    .replace(/(https?:\/\/)?(127\.0\.0\.1|localhost):\d+/g, '<endpoint>')
    .replace(/\b(Member|from|to|cluster|leader) +[0-9a-f]+\b/g, '$1 <id>')
    .replace(/\b[0-9a-f]{14,16}\b/g, '<id>')
    .replace(/took = \S+/g, 'took = <time>')
    .replace(/remaining\(\d+s\)/g, 'remaining(<time>)')
    .replace(/\/[^\s"]*snapshot\.db/g, '<file>')
    .replace(/compacted revision (\d+)/g, (_, revision) => `compacted revision ${revision - base}`);
}

process.stdout.write(readFileSync(0, 'utf8').split('\n').map(line).join('\n'));
