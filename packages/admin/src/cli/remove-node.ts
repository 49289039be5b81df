// `brokers remove`: removes a lost node from the metadata membership, the journal and the broker list, in that order.
// Every step is idempotent, so the command can be repeated after an error.

import { forgetJournalNode, listJournalNodes, setJournalNodeMode } from '@robustmq/journal-engine/client';
import { type MetaClient, removeMember } from '@robustmq/meta-raft/client';
import { type Config, EXIT_CODES, type ExitCode, formatAddress, RuntimeError } from '@robustmq/node-runtime';
import { loadRpcTls } from '@robustmq/node-runtime/tls';
import { forgetNode, reachable } from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { awaitOffline, respondsWith } from './await-offline.js';
import { changeMetadata } from './change-metadata.js';

/** The command fails if re-replication makes no progress for this long. */
const STUCK_MS = 120_000;
const POLL_INTERVAL_MS = 2_000;

type Print = (line: string) => unknown;

/** `config` has the address of the running cluster. Errors: USAGE if the node is online; NOT_SAFE; MetaError. */
export async function removeNode(config: Config, node: number, print: Print): Promise<ExitCode> {
  await changeMetadata(
    config,
    () => `removed node ${node}`,
    async (meta) => {
      if ((await awaitOffline(node, { meta, clock: systemClock, print, responds: respondsWith(config) })) === 'online')
        throw new RuntimeError('USAGE', `node ${node} is running: stop it before you remove it`);
      const isMember = config.meta.backend === 'embedded' && (await removeFromMetadata(config, node)) === 'removed';
      if (isMember) print(`node ${node} is no longer a metadata member`);
      const hadRecords = await drainJournalNode(meta, node, print);
      const wasListed = await forgetNode(meta, node);
      if (!isMember && !hadRecords && !wasListed)
        throw new RuntimeError('USAGE', `node ${node} not found; see \`brokers list\``);
    },
  );
  print(`node ${node} is removed. Its id cannot be reused`);
  return EXIT_CODES.ok;
}

async function removeFromMetadata({ grpc }: Config, node: number): Promise<'removed' | 'unknown'> {
  const tls = await loadRpcTls(grpc.tls);
  const address = formatAddress(reachable(grpc.bind));
  return removeMember(node, { address, secret: grpc.secret, credentials: tls?.client }, { clock: systemClock });
}

/** Drains the node and waits until its replicas are re-created elsewhere. Returns whether it was a journal node. */
async function drainJournalNode(meta: MetaClient, node: number, print: Print): Promise<boolean> {
  if ((await setJournalNodeMode(meta, node, 'drains')) === 'unknown') return false;
  print('if too few nodes remain for all replicas, start the replacement node now');
  let least = Number.POSITIVE_INFINITY;
  let sinceMs = systemClock.now();
  for (;;) {
    const left = (await listJournalNodes(meta)).find((one) => one.node === node);
    const count = (left?.segments ?? 0) + (left?.shards ?? 0);
    if (count === 0) break;
    if (count < least) {
      print(`re-replicating the data of node ${node}: ${count} replicas remaining`);
      sinceMs = systemClock.now();
    }
    least = Math.min(least, count);
    if (systemClock.now() - sinceMs > STUCK_MS)
      throw new RuntimeError(
        'NOT_SAFE',
        `${count} replicas of node ${node} cannot be re-replicated: too few nodes are running, or their disks are full. Start the replacement node, and run this command again`,
      );
    await pause(systemClock, POLL_INTERVAL_MS);
  }
  if ((await forgetJournalNode(meta, node)) === 'is live')
    throw new RuntimeError('USAGE', `node ${node} is running in the journal: stop it first`);
  print(`node ${node} no longer stores records`);
  return true;
}
