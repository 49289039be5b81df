// The `meta` settings: the metadata backend and how to connect to it.

import { MiB } from '@robustmq/stdx/byte-size';
import * as z from 'zod';
import type { Address } from './address.js';
import { address, setting } from './setting-declaration.js';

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
      'The etcd members, as host:port, or https://host:port for TLS. One reachable member is enough. Used if meta.backend is etcd.',
    ),
    namespace: setting(
      z.string().max(128, 'must have at most 128 characters').prefault('robustmq/'),
      'The prefix of all keys in etcd. The cluster name and a slash are appended, so that clusters can share an etcd.',
    ),
    username: setting(z.string().min(1, 'must not be empty').optional(), {
      description:
        'The username, if etcd has authentication enabled. The user needs readwrite permission on the namespace.',
    }),
    password: setting(z.string().min(1, 'must not be empty').optional(), {
      description: 'The password for meta.etcd.username.',
      secret: true,
    }),
    ca: setting(file(), 'A PEM file with the CA certificates that verify etcd. If unset, the default CAs are used.'),
    cert: setting(file(), 'A PEM file with the client certificate, if etcd requires one.'),
    key: setting(file(), 'A PEM file with the private key for meta.etcd.cert.'),
  })
  .prefault({});

export const meta = z
  .strictObject({
    backend: setting(
      z.enum(['embedded', 'etcd']).prefault('embedded'),
      'The metadata backend. embedded: a Raft cluster formed by the nodes with the meta role. etcd: an external etcd 3.4 or later, in which case no node has the meta role (docs/backends.md#etcd).',
    ),
    peers: setting(peers.prefault({}), {
      description:
        'The gRPC addresses of all nodes with the meta role, including this one, by node id. New nodes bootstrap a cluster once each has reached all the others; until then they wait and log which peers are missing. If the map is empty or has only this node, it starts a single-node cluster.',
    }),
    join: setting(
      z.boolean().prefault(false),
      'Makes a new node join the existing cluster in meta.peers instead of bootstrapping one. The node catches up and then becomes a voter. A node that lost its data must join with a new node_id. Ignored once the node has data.',
    ),
    bootstrap: setting(
      z.boolean().prefault(false),
      'Makes a new node bootstrap a single-node cluster immediately, regardless of meta.peers (--bootstrap). Other nodes then join with meta.join. This is the only way for a node to bootstrap alone when meta.peers lists others. Ignored once the node belongs to a cluster.',
    ),
    groups: setting(
      z
        .array(z.enum(['metadata', 'mqtt', 'offset']))
        .min(1, 'must include at least metadata')
        .prefault(['metadata']),
      'The Raft groups of the cluster. They are fixed at bootstrap and must be the same on every node. mqtt moves sessions to a separate group, and offset does the same for consumer group offsets. One group is usually enough.',
    ),
    heartbeat_ms: setting(
      z.int().min(10).max(10_000).prefault(100),
      'The heartbeat interval of the Raft leader, in milliseconds. An idle leader waits up to 2.5 times as long, but less than half of meta.election.',
    ),
    election_ms: setting(
      z.int().min(50).max(60_000).prefault(600),
      'The Raft election timeout, in milliseconds. The actual timeout is random, between this value and twice this value. Must be at least four times meta.heartbeat.',
    ),
    disk_reserve_bytes: setting(
      z
        .int()
        .min(0)
        .prefault(64 * MiB),
      'A node with less free space than this, in bytes, is low on disk. While a quorum is low on disk, only reads and writes that free space are accepted. The node recovers when its free space is 25% above this value. With storage.type = "level", the default is 16 MiB or a fortieth of the disk, whichever is less.',
    ),
    etcd,
  })
  .prefault({});
