// Implements the `bans` commands. Changes are written to the metadata and take effect immediately.

import { loadClockSteps } from '@robustmq/meta-raft/client';
import { type Ban, type BanKind, BanStore } from '@robustmq/mqtt-broker/access';
import { type Config, EXIT_CODES, type ExitCode, RuntimeError } from '@robustmq/node-runtime';
import { withMetadata } from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { parseDuration } from '@robustmq/stdx/duration';
import { banAdded, banRemoved } from '../operations/audit-messages.js';
import { nameWarning } from '../operations/user-name-warnings.js';
import type { AccessFlags, AccessTerminal } from './access-commands.js';
import { changeMetadata } from './change-metadata.js';
import { printList } from './print-list.js';

export async function addBan(config: Config, flags: AccessFlags, { print, remark }: AccessTerminal): Promise<ExitCode> {
  const ban = { ...banTarget(flags), untilMs: expiryOf(flags.for), reason: flags.reason ?? 'banned by an operator' };
  await changeMetadata(
    config,
    () => banAdded(ban),
    (meta) => new BanStore(meta, systemClock).add(ban),
  );
  print(`${describe(ban)}, on all nodes; matching clients are disconnected`);
  const warning = nameWarning(ban.value);
  if (warning !== undefined) remark(`warning: ${warning}`);
  return EXIT_CODES.ok;
}

export async function removeBan(config: Config, flags: AccessFlags, { print }: AccessTerminal): Promise<ExitCode> {
  const who = banTarget(flags);
  const outcome = await changeMetadata(
    config,
    (found) => (found === 'removed' ? banRemoved(who) : undefined),
    (meta) => new BanStore(meta, systemClock).remove(who),
  );
  print(
    outcome === 'removed' ? `${who.kind} ${who.value} may connect again` : `${who.kind} ${who.value} is not banned`,
  );
  return outcome === 'removed' ? EXIT_CODES.ok : EXIT_CODES.runtime;
}

export async function listBans(
  config: Config,
  { json }: AccessFlags,
  { print, remark }: AccessTerminal,
): Promise<ExitCode> {
  const bans = await withMetadata(config, async (meta) => {
    await loadClockSteps({ meta, clock: systemClock, node: config.node_id });
    return await new BanStore(meta, systemClock).listKept();
  });
  printList(bans, { json, print, format: (ban) => formatBan(ban, systemClock.wallTime()) });
  if (bans.length === 0) remark('no bans');
  return EXIT_CODES.ok;
}

/** `nowMs` is local time, which may differ from the nodes' clocks. */
export function formatBan(ban: Ban, nowMs: number): string {
  const isOver = ban.untilMs !== undefined && ban.untilMs <= nowMs;
  return `${describe(ban)}${isOver ? ', expired according to the clock of this machine' : ''}: ${ban.reason}`;
}

function banTarget({ kind, value }: AccessFlags): { readonly kind: BanKind; readonly value: string } {
  if (kind === undefined || value === undefined)
    throw new RuntimeError('USAGE', 'specify the kind (client, user or address) and the value');
  return { kind, value };
}

function describe({ kind, value, untilMs }: Omit<Ban, 'reason'>): string {
  const end = untilMs === undefined ? 'permanently' : `until ${new Date(untilMs).toISOString()}`;
  return `${kind} ${value} is banned ${end}`;
}

/** A million days. */
const BAN_MS_MAX = 86_400_000_000_000;

function expiryOf(duration: string | undefined): number | undefined {
  if (duration === undefined) return undefined;
  const ms = parseDuration(duration) ?? 0;
  if (ms === 0 || ms > BAN_MS_MAX)
    throw new RuntimeError('USAGE', `"${duration}" is not a valid duration: use 90s, 10m, 12h or 30d`);
  return systemClock.wallTime() + Math.ceil(ms);
}
