// Writes the authentication settings and the users. `mqtt.auth` gets what the listeners share, and each listener
// overrides the rest.

import { plural } from '@robustmq/stdx/internal/wording';
import { translateAclFile } from './acl-file.js';
import type { Conversion } from './conversion.js';
import { convertRules, type ListenerAccess, type RuleSet } from './convert-rules.js';
import { translateDynamicSecurity } from './dynamic-security.js';
import { parseDynamicSecurity } from './dynamic-security-file.js';
import { type Candidate, PLUGIN_ADVICE, type Selection } from './listener-policy.js';
import type { Value } from './settings.js';
import { readText } from './source-files.js';
import { passwordLines, readPasswordFile, type User } from './users.js';

export interface ServedListener {
  readonly listener: Candidate;
  /** The settings of `mqtt.auth` that the listener overrides. */
  readonly auth: Readonly<Record<string, Value | undefined>>;
}

/** Returns the listeners that can be opened with these users and rules. */
export function convertAccess({ primary, listeners }: Selection, conversion: Conversion): ServedListener[] {
  const { settings, report } = conversion;
  const { foreignPlugin } = primary.policy;
  if (foreignPlugin !== undefined) {
    report.add('skipped', `this plugin cannot be loaded, so every client is refused: ${PLUGIN_ADVICE}`, foreignPlugin);
    settings.set('mqtt.auth.anonymous', 'nowhere');
    settings.set('mqtt.acl.default', 'deny');
    return listeners.map((listener) => ({ listener, auth: {} }));
  }
  const all = readAccess(listeners.length > 0 ? listeners : [primary], conversion);
  const served = convertLogins(convertRules(all, conversion), conversion);
  return listeners.length > 0 ? served : [];
}

/** Reads each file once, so that listeners with the same file share one rule set. */
function readAccess(listeners: readonly Candidate[], conversion: Conversion): ListenerAccess[] {
  const { files, report, version } = conversion;
  const once = <Result>(read: (path: string) => Result) => {
    const results = new Map<string, Result | undefined>();
    return (line: Candidate['line']): Result | undefined => {
      if (line !== undefined && !results.has(line.value)) results.set(line.value, files.use(line, read));
      return line && results.get(line.value);
    };
  };
  const passwordsIn = once((path) => readPasswordFile(readText(path), path, report));
  const dynamicIn = once((path) => {
    const file = parseDynamicSecurity(readText(path), path);
    const dynamic = translateDynamicSecurity(file, conversion);
    return { permissions: dynamic.permissions, dynamic, names: new Set(file.clients.map(({ username }) => username)) };
  });
  const usersOf = ({ usesIdentity, policy }: Candidate): readonly User[] | undefined => {
    if (usesIdentity) return undefined;
    const listed = passwordsIn(policy.passwordFile);
    const plugin = dynamicIn(policy.dynamicSecurity);
    if (plugin === undefined) return listed;
    // Mosquitto consults the dynamic security plugin first. So a client of the plugin, even a disabled one, overrides a
    // user of the same name in the password file.
    return [...plugin.dynamic.users, ...(listed ?? []).filter(({ username }) => !plugin.names.has(username))];
  };
  const usernames = listeners.flatMap((listener) => usersOf(listener) ?? []).map(({ username }) => username);
  const aclIn = once(
    (file): RuleSet => ({ permissions: translateAclFile(readText(file), { file, report, version, usernames }) }),
  );
  return listeners.map((listener) => {
    const { aclFile, dynamicSecurity } = listener.policy;
    if (aclFile !== undefined && dynamicSecurity !== undefined)
      report.add('skipped', 'acl_file: only the rules of dynamic security apply', aclFile);
    return { listener, users: usersOf(listener), rules: dynamicSecurity ? dynamicIn(dynamicSecurity) : aclIn(aclFile) };
  });
}

function anonymousOf({ usesIdentity, policy, line }: Candidate): string {
  if (usesIdentity || !policy.allowsAnonymous) return 'nowhere';
  return line === undefined ? 'loopback' : 'everywhere';
}

function convertLogins(all: readonly ListenerAccess[], conversion: Conversion): ServedListener[] {
  const { settings, report } = conversion;
  const [only = 'nowhere', other] = new Set(all.map(({ listener }) => anonymousOf(listener)));
  const anonymous = other === undefined ? only : 'nowhere';
  settings.set('mqtt.auth.anonymous', anonymous);
  const identities = new Set(all.map(({ listener }) => listener.usesIdentity && listener.proof));
  if (identities.has('certificate')) settings.set('mqtt.auth.certificate_username', 'common_name');
  if (identities.has('psk')) settings.set('mqtt.auth.psk_username', 'identity');

  const passwords = all.map(({ users }) => users && passwordLines(users, report));
  const shared = passwords.find((lines) => lines !== undefined && lines.length > 0);
  if (shared !== undefined) {
    settings.set('mqtt.auth.password_file', settings.addFile('passwords', Buffer.from(shared.join(''))));
    report.add('imported', plural(shared.length, 'user'));
  }
  return all.map(({ listener }, index) => {
    const { proof, usesIdentity } = listener;
    const own = anonymousOf(listener);
    const lines = passwords[index];
    reportAnonymous(listener, Boolean(lines?.length), conversion);
    // While `mqtt.auth` has no users, it ignores user names. A listener's own file refuses them, even if it is empty.
    const hasOwnFile = lines !== undefined && (shared ? lines.join('') !== shared.join('') : own !== 'nowhere');
    const skipsPasswords = lines === undefined && (shared !== undefined || own !== 'nowhere');
    if (skipsPasswords && !usesIdentity)
      report.add('imported', `listener ${listener.port} checks no passwords until you remove its auth.order`);
    const ignoresIdentity = proof !== undefined && !usesIdentity && identities.has(proof);
    const auth = {
      anonymous: own === anonymous ? undefined : own,
      password_file: hasOwnFile ? ownPasswordFile(listener, lines, conversion) : undefined,
      order: skipsPasswords ? (usesIdentity ? ['certificate'] : []) : undefined,
      [`${proof}_username`]: ignoresIdentity ? 'none' : undefined,
    };
    return { listener, auth };
  });
}

function ownPasswordFile({ port, line }: Candidate, lines: readonly string[], { settings, report }: Conversion): Value {
  const file = settings.addFile(`passwords-${port}`, Buffer.from(lines.join('')));
  const users = plural(lines.length, 'user');
  report.add('differs', `listener ${port} has the ${users} of ${file.name}; "users add" does not apply to it`, line);
  return file;
}

function reportAnonymous(listener: Candidate, hasUsers: boolean, { report }: Conversion): void {
  const { port, line, usesIdentity } = listener;
  if (anonymousOf(listener) !== 'nowhere') report.add('imported', `anonymous access on listener ${port}`);
  else if (line === undefined)
    report.add(
      'differs',
      'anonymous clients are refused. Without a listener, Mosquitto 2 may have admitted them: to do so, set mqtt.auth.anonymous = "loopback"',
    );
  else if (!usesIdentity && !hasUsers)
    report.add(
      'differs',
      `listener ${port} has no users and allow_anonymous is not true, so every client is refused, as since Mosquitto 2.0`,
      line,
    );
}
