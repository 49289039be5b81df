// The configuration schema: the type, default, valid range and description of every setting. The TypeScript types, the
// reference (docs/reference/configuration.md), the parsing of environment variables and flags, and `config print` are
// all derived from it.
//
// To add a setting, add it here or to the broker's option tables (see broker-options.ts), then run `node
// scripts/reference.mjs` in the repository root.

import { GiB, MiB } from '@robustmq/stdx/byte-size';
import * as z from 'zod';
import { bridgeConflicts, bridges } from './bridge-settings.js';
import { BROKER_OPTIONS } from './broker-options.js';
import { settingConflicts } from './cross-validation.js';
import { meta } from './meta-settings.js';
import { mqtt } from './mqtt-settings.js';
import { address, DAY_MS, HOUR_MS, listenerAddress, setting, settingsOf } from './setting.js';
import { storage } from './storage-settings.js';
import { tier } from './tier-settings.js';

export const ROLES = ['meta', 'broker', 'journal'] as const;
export type Role = (typeof ROLES)[number];

/** Shorter secrets can be brute-forced. */
const SECRET_LENGTH_MIN = 16;

const name = z.string().regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/, {
  message: 'must be 1 to 64 letters, digits, dots, dashes or underscores, the first a letter or digit',
});

const nodeId = z.int().min(1).max(0xffff_ffff);

const roles = z
  .array(z.enum([...ROLES, 'engine']))
  .min(1, 'must name at least one role')
  .transform((given): readonly Role[] => [...new Set(given.map((role) => (role === 'engine' ? 'journal' : role)))]);

const pemFile = () => z.string().min(1, 'must not be empty').optional();

const grpc = z
  .strictObject({
    bind: setting(address.prefault('127.0.0.1:1228'), 'Where the other nodes of the cluster reach this one.'),
    secret: setting(
      z.string().min(SECRET_LENGTH_MIN, `must have at least ${SECRET_LENGTH_MIN} characters`).optional(),
      {
        description:
          'The secret all nodes of a cluster share; every call between them carries it. This or grpc.tls is required when grpc.bind is not a loopback address.',
        secret: true,
      },
    ),
    tls: z
      .strictObject({
        cert: setting(
          pemFile(),
          'TLS between nodes: a PEM file with the certificate of this node, for the host names or addresses the others reach it by. With key and ca; both sides then show a certificate. Read at the start.',
        ),
        key: setting(pemFile(), 'A PEM file with the key of grpc.tls.cert.'),
        ca: setting(
          pemFile(),
          'A PEM file with the authority of the cluster: who shows no certificate of it is refused, on every gRPC service, health included.',
        ),
      })
      .prefault({}),
  })
  .prefault({});

const HTTP_ROUTES = ['health', 'metrics', 'status', 'clients', 'brokers'] as const;

const http = z
  .strictObject({
    bind: setting(
      listenerAddress.prefault('127.0.0.1:8080'),
      'The dashboard, health, status and metrics over HTTP; "off" for none. What http.open names needs no login: bind it where only operators reach it, or shorten that list.',
    ),
    login: setting(
      z.enum(['safe', 'everywhere', 'off']).prefault('safe'),
      'From where people log in to the dashboard. safe: from this machine, and over TLS (http.tls) from everywhere; everywhere: also where nothing is encrypted, for a proxy that encrypts, and for the port of a container; off: there is no dashboard.',
    ),
    open: setting(
      z.array(z.enum(HTTP_ROUTES)).prefault([...HTTP_ROUTES]),
      'What answers without a login: /health/…, /metrics, /status, /clients and /brokers. Where the port can be reached from outside, health and metrics are enough for probes and scrapers; the others then need a user with a role.',
    ),
    hosts: setting(
      z.array(z.string().min(1, 'must not be empty')).prefault([]),
      'Names by which browsers reach the dashboard, besides addresses, localhost and advertise_host: a proxy passes on the name that its users type.',
    ),
    tls: z
      .strictObject({
        cert: setting(
          pemFile(),
          'A PEM file with a certificate for the dashboard, and those behind it. With it the port of http.bind takes HTTPS as well, and people may log in from other machines.',
        ),
        key: setting(pemFile(), 'A PEM file with the key of http.tls.cert.'),
      })
      .prefault({}),
  })
  .prefault({});

const journal = z
  .strictObject({
    data_dirs: setting(z.array(z.string().min(1, 'must not be empty')).prefault([]), {
      description:
        'Directories of the journal, one on each disk it may use; all of them must exist. Left out: journal below data_path. Who adds a disk to a node that has messages names that one as well. One disk may fail or fill while the others go on (docs/disks.md).',
      defaultText: 'journal below data_path',
    }),
    lost_disks: setting(
      z.array(z.uuid('must be the id of a disk, as the refused start names it')).prefault([]),
      'Ids of disks of this node that will not come back although they had the only copy of messages: the node starts without those. Never needed while another node or a bucket has them.',
    ),
    segment_bytes: setting(
      z
        .int()
        .min(MiB)
        .max(GiB)
        .prefault(256 * MiB),
      'Size at which a segment is closed and the next begins, in bytes. Retention removes whole segments.',
    ),
    segment_age_ms: setting(
      z
        .int()
        .min(1000)
        .max(365 * DAY_MS)
        .prefault(HOUR_MS),
      'Age at which a segment with records is closed, in milliseconds, so that retention by time works.',
    ),
    tail_cache_bytes: setting(
      z
        .int()
        .min(0)
        .max(64 * GiB)
        .prefault(64 * MiB),
      'Memory for the newest records of all shards, in bytes. Readers within it leave the disk alone.',
    ),
    disk_reserve_bytes: setting(
      z
        .int()
        .min(0)
        .max(1024 * GiB)
        .prefault(256 * MiB),
      'A disk with less free space than this, in bytes, takes nothing new; what is there can still be read.',
    ),
    replication_factor: setting(z.int().min(1).max(7).optional(), {
      description:
        'On how many journal nodes each new shard is kept; it is acknowledged when a majority of them has it on disk. 3 lets one node be gone, 5 two. A majority of so many nodes with the role journal must be there when shards are created, and the rest may join later. Shards that exist keep theirs; those that a node has alone get so many when it starts beside others.',
      defaultText:
        '3 when meta.peers names three nodes or more, 1 otherwise; as many as the shards of the cluster have where that is more',
    }),
    ...settingsOf(BROKER_OPTIONS.journal),
    tier,
  })
  .prefault({});

const log = z
  .strictObject({
    level: setting(
      z.enum(['trace', 'debug', 'info', 'warn', 'error', 'silent']).prefault('info'),
      'The least severe lines that are written.',
    ),
    format: setting(z.enum(['auto', 'pretty', 'json']).prefault('auto'), 'auto: pretty on a terminal, JSON otherwise.'),
  })
  .prefault({});

const start = z
  .strictObject({
    deadline_ms: setting(
      z.int().min(1000).max(3_600_000).prefault(60_000),
      'Milliseconds a start step may go without progress before the start fails. Recovery that keeps reading or receiving data has no time limit.',
    ),
  })
  .prefault({});

const shutdown = z
  .strictObject({
    deadline_ms: setting(
      z.int().min(100).max(600_000).prefault(20_000),
      'Milliseconds an orderly stop may take before it is cut short.',
    ),
  })
  .prefault({});

const settings = z.strictObject({
  cluster_name: setting(
    name.prefault('robustmq'),
    'The cluster this node belongs to. Written into the data directory.',
  ),
  node_id: setting(
    nodeId.prefault(1),
    'This node in its cluster, a whole number from 1 up. Written into the data directory.',
  ),
  advertise_host: setting(
    z
      .string()
      .regex(/^[^\s/]+$/, 'must be a host name or an address')
      .optional(),
    {
      description: 'The host name or address under which the other nodes reach this one.',
      defaultText:
        "the host of grpc.bind; when that is every interface, this node's host in meta.peers or the host name",
    },
  ),
  roles: setting(roles.prefault([...ROLES]), {
    description: 'What this node does: meta, broker, journal (also called engine).',
    defaultText: 'all three; with meta.backend etcd all but meta',
  }),
  data_path: setting(
    z.string().min(1, 'must not be empty').prefault('./data'),
    'The directory of everything this node keeps. Relative to the working directory.',
  ),
  grpc,
  http,
  meta,
  storage,
  journal,
  mqtt,
  bridges,
  log,
  start,
  shutdown,
});

/** The complete schema, including cross-field validation. */
export const configSchema = settings.superRefine((config, context) => {
  for (const { path, message } of [...settingConflicts(config), ...bridgeConflicts(config.bridges)])
    context.addIssue({ code: 'custom', path: [...path], message });
});

export type Settings = z.output<typeof settings>;
