// Describes in one-line sentences how a broker stores messages and which clients it accepts. Pure.

import { plannedCopies } from '@robustmq/journal-engine/client';
import type { ProcessNumbers } from '@robustmq/mqtt-broker/processes';
import type { Config } from '@robustmq/node-runtime';
import { unreachable } from '@robustmq/stdx/assert';
import type { UnreachableNode } from '../claim/unreachable-node-tracker.js';
import type { ReplicaCount, ReplicaStatus } from './replica-count.js';

/** `copies` is undefined if the journal has a single node. */
export function describeStorage(config: Config, replicas: ReplicaStatus | undefined): string {
  const { storage, data_path: path } = config;
  const hasRules = storage.rules.some((rule) => rule.includes(' '));
  return `${storageLocation(config, path, replicas)}${hasRules ? '; some topics elsewhere (storage.rules)' : ''}`;
}

function storageLocation(config: Config, path: string, replicas: ReplicaStatus | undefined): string {
  const { storage, journal, roles } = config;
  switch (storage.type) {
    case 'journal':
      if (replicas === 'unknown')
        return 'on disk in the journal; on how many nodes cannot be said while the metadata does not answer';
      if (replicas) return describeReplicas(replicas, journal.replication_factor);
      if (!roles.includes('journal'))
        return 'in the journal of other nodes, over gRPC: what is acknowledged is on disk there';
      return onDisk(journal.data_dirs, path);
    case 'level':
      return onDisk([], path);
    case 'postgres':
      return 'in PostgreSQL: what is acknowledged is committed there';
    case 's3':
      return `in the bucket ${storage.s3.bucket}: what is acknowledged is an object there`;
    case 'redis':
      return 'in Redis: what is acknowledged may be lost when it fails over';
    case 'memory':
      return 'in memory: NOTHING is kept when this process ends';
    default:
      return unreachable(storage.type);
  }
}

function onDisk(directories: readonly string[], path: string): string {
  const locations = directories.length === 0 ? [path] : directories;
  return `on disk in ${locations.join(', ')}, also after power loss`;
}

function describeReplicas({ least, planned, nodes, brokers }: ReplicaCount, configured: number): string {
  const where = `${least} ${least === 1 ? 'copy' : 'copies'} on disk, on ${listOf(nodes)}`;
  const wanted = Math.max(plannedCopies(configured, brokers), planned);
  const lacking = wanted - nodes.length;
  if (lacking > 0)
    return `${where}. ${wanted} are wanted: that needs ${lacking} more journal node${lacking === 1 ? '' : 's'} with space`;
  if (least < planned) return `${where}: ${wanted} are wanted, and the others are being made`;
  if (least < wanted)
    return `${where}: ${wanted} are wanted, and some shards ${planned === 1 ? 'are on one node until that starts again' : `keep the ${planned} they were created with`}`;
  const spare = brokers === 2 ? 1 : least - Math.floor(least / 2) - 1;
  return `${where}: what is acknowledged survives the loss of ${spare} ${spare === 1 ? 'node' : 'nodes'}`;
}

export interface ServingBrokers {
  readonly nodes: readonly number[];
  readonly silent: readonly number[];
  /** Drained brokers. Absent in responses from earlier versions. */
  readonly drained?: readonly number[];
}

export function describeBrokers({ nodes, silent, drained = [] }: ServingBrokers): string {
  const serving = nodes.filter((node) => !drained.includes(node));
  return [
    serving.length === 1 ? `${listOf(serving)} serves alone` : `${listOf(serving)} serve together`,
    ...(drained.length === 0 ? [] : [`${listOf(drained)} ${drained.length === 1 ? 'is' : 'are'} drained`]),
    ...(silent.length === 0 ? [] : [`${listOf(silent)} not heard from here`]),
  ].join('; ');
}

/** The count includes the main process. */
export function describeProcesses(listeners: readonly ProcessNumbers[], nowMs: number): string {
  const count = `${listeners.length + 1} processes`;
  const replaced = listeners.filter(({ lastEnd }) => lastEnd !== undefined);
  const [last] = replaced.sort((a, b) => (b.lastEnd?.atMs ?? 0) - (a.lastEnd?.atMs ?? 0));
  if (last?.lastEnd === undefined) return count;
  const { name, state, lastEnd } = last;
  return `${count}; ${name} ${state === 'starts' ? 'is being' : 'was'} replaced at ${formatTime(new Date(lastEnd.atMs), nowMs)} (${lastEnd.how})`;
}

export function describeUnreachable({ node, since }: Pick<UnreachableNode, 'node' | 'since'>, nowMs: number): string {
  const at = new Date(since);
  return `node ${node} silent since ${formatTime(at, nowMs)} (${formatAge(nowMs - at.getTime())})`;
}

/** Formats the local time, with the date unless it is today. */
function formatTime(at: Date, nowMs: number): string {
  const date = dateOf(at) === dateOf(new Date(nowMs)) ? '' : `${dateOf(at)} `;
  return `${date}${[at.getHours(), at.getMinutes()].map(twoDigits).join(':')}`;
}

const dateOf = (date: Date) => [date.getFullYear(), date.getMonth() + 1, date.getDate()].map(twoDigits).join('-');
const twoDigits = (number: number) => String(number).padStart(2, '0');

function formatAge(ms: number): string {
  const minutes = Math.max(0, Math.floor(ms / 60_000));
  if (minutes < 120) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  return hours < 48 ? `${hours} h` : `${Math.floor(hours / 24)} days`;
}

function listOf(nodes: readonly number[]): string {
  if (nodes.length === 0) return 'no nodes';
  if (nodes.length === 1) return `node ${nodes[0]}`;
  return `nodes ${nodes.slice(0, -1).join(', ')} and ${nodes.at(-1)}`;
}

export function describeClients({ mqtt: { auth } }: Config): string {
  switch (auth.anonymous) {
    case 'loopback':
      return 'from this machine without a password; from others with a user';
    case 'everywhere':
      return 'from everywhere WITHOUT a password (mqtt.auth.anonymous)';
    case 'nowhere':
      return 'with a user name and a password, or what else mqtt.auth names';
    default:
      return unreachable(auth.anonymous);
  }
}
