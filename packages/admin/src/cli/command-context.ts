// What a command works with: its terminal, its configuration, and the user who runs it.

import { existsSync } from 'node:fs';
import { hostname, userInfo } from 'node:os';
import { join } from 'node:path';
import type { Config, ExitCode, LoadedConfig, RunContext } from '@robustmq/node-runtime';
import { readRunningServer, type Terminal, type TerminalFlags, withMetadata } from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Command } from '../cli-parser/command-table-parser.js';
import type { ConfigFlags } from './config-flags.js';

export interface CommandContext extends Terminal {
  /** Loads the configuration. Errors: CONFIG_UNREADABLE, CONFIG_INVALID. */
  readonly load: () => LoadedConfig;
  /** Audits a change that the command made to the files of a node. `what` is a sentence without a subject. */
  readonly auditOffline: (config: Config, what: string) => Promise<void>;
}

/** Returns the context of a command that was given these flags. */
export type Open = (flags: ConfigFlags & TerminalFlags) => CommandContext;

/** The exit code is 0 unless the command returns another. */
export type AdminCommand = Command<Promise<ExitCode | undefined>>;

export interface LocalUser {
  readonly who: string;
  readonly from: string;
}

/** Under sudo, `from` also names the account that runs the command, because anyone can set SUDO_USER. */
export function localUser({ sudoUser }: RunContext['environment']): LocalUser {
  const account = systemUser();
  return sudoUser === undefined || sudoUser === account
    ? { who: account, from: hostname() }
    : { who: sudoUser, from: `${account}@${hostname()}` };
}

/** A container may run with a uid that has no user name. */
function systemUser(): string {
  try {
    return userInfo().username;
  } catch {
    return `uid ${process.getuid?.()}`;
  }
}

/** The change is already made, so a failure is only a warning. */
export function offlineAuditor(user: LocalUser, remark: Terminal['remark']): CommandContext['auditOffline'] {
  return async (config, what) => {
    const change = { who: user.who, from: user.from, what, atMs: systemClock.wallTime() };
    const { AuditLog } = await import('../operations/audit-log.js');
    const { saveOfflineChange } = await import('../operations/offline-changes.js');
    const add = () => withMetadata(config, (meta) => new AuditLog(meta, systemClock).add(change));
    const save = () => saveOfflineChange(config, change);
    try {
      if ((await readRunningServer(config.data_path)) !== undefined) await add().catch(save);
      // A node refuses a directory that has files but no identity.
      else await (existsSync(join(config.data_path, 'identity.json')) ? save() : add());
    } catch (error) {
      remark(`warning: the change is not in the audit log: ${errorMessage(error)}`);
    }
  };
}
