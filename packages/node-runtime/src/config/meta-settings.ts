// The `meta` settings: the metadata backend and how to connect to it.

import { MiB } from '@robustmq/stdx/byte-size';
import * as z from 'zod';
import type { Address } from './address.js';
import { address, setting } from './setting.js';

const peers = z
  .record(z.string().regex(/^[1-9]\d{0,9}$/, 'must be node ids: whole numbers from 1 up'), address)
  .transform((byId): ReadonlyMap<number, Address> => new Map(Object.entries(byId).map(([id, at]) => [Number(id), at])));

const file = () => z.string().min(1, 'must not be empty').optional();

const etcd = z
  .strictObject({
    endpoints: setting(
      z
        .array(
          z
            .string()
            .regex(/^(https?:\/\/)?[^\s/]+:\d{1,5}$/, 'must be host:port, http://host:port or https://host:port'),
        )
        .prefault([]),
      'With meta.backend etcd: its members, host:port, or https://host:port for TLS. One is enough while it lives.',
    ),
    namespace: setting(
      z.string().max(128, 'must have at most 128 characters').prefault('robustmq/'),
      'What every key in etcd begins with. The name of the cluster and a slash follow, so that clusters may share an etcd.',
    ),
    username: setting(z.string().min(1, 'must not be empty').optional(), {
      description: 'Who logs in, where etcd has authentication enabled. Needs a role with readwrite on the keys above.',
    }),
    password: setting(z.string().min(1, 'must not be empty').optional(), {
      description: 'The password of meta.etcd.username.',
      secret: true,
    }),
    ca: setting(file(), 'A PEM file of the authorities that may vouch for etcd; those of the system when absent.'),
    cert: setting(file(), 'A PEM file with the certificate of this client, for an etcd that asks for one.'),
    key: setting(file(), 'A PEM file with the key of meta.etcd.cert.'),
  })
  .prefault({});

export const meta = z
  .strictObject({
    backend: setting(
      z.enum(['embedded', 'etcd']).prefault('embedded'),
      'Who keeps the metadata. embedded: the nodes with the role meta, with a Raft of their own. etcd: an etcd of yours, 3.4 or later; no node has the role meta then (docs/etcd.md).',
    ),
    peers: setting(peers.prefault({}), {
      description:
        'The gRPC addresses of all nodes with the role meta, by node id, this one included. Nodes without data found one cluster together when each has met all others once; with one missing they wait and say for whom. Empty, or only this node: it is a cluster of its own at once.',
    }),
    join: setting(
      z.boolean().prefault(false),
      'A node without data joins the cluster of the other meta.peers instead of founding one with them: it catches up and then votes. A node that lost its data joins under a new node_id. Means nothing once it has data.',
    ),
    bootstrap: setting(
      z.boolean().prefault(false),
      'A node without data founds a cluster of itself alone at once (--bootstrap), whatever meta.peers says; the others then join it with meta.join. Nothing else makes one node found a cluster while meta.peers names more. Means nothing once it belongs to a cluster.',
    ),
    groups: setting(
      z
        .array(z.enum(['metadata', 'mqtt', 'offset']))
        .min(1, 'must name at least metadata')
        .prefault(['metadata']),
      'The Raft groups of the cluster, the same on every node and chosen when it is founded. With mqtt, sessions are in a group of their own; with offset, the offsets of consumer groups are. One is enough.',
    ),
    heartbeat_ms: setting(
      z.int().min(10).max(10_000).prefault(100),
      'Milliseconds between the heartbeats of the Raft leader.',
    ),
    election_ms: setting(
      z.int().min(50).max(60_000).prefault(600),
      'Milliseconds without a heartbeat after which an election begins; drawn between this and twice this. At least four times heartbeat_ms.',
    ),
    disk_reserve_bytes: setting(
      z
        .int()
        .min(0)
        .prefault(64 * MiB),
      'A node with less free space than this, in bytes, is short of space. When a quorum is, changes are refused except for those that make room; reading goes on. It ends by itself when there is a quarter more.',
    ),
    etcd,
  })
  .prefault({});
