// Writes the authentication settings, the users and the access rules of the selected listeners.

import { accessRules, type Permission, ruleLines } from './access-rules.js';
import { translateAclFile } from './acl-file.js';
import type { Conversion } from './conversion.js';
import { translateDynamicSecurity } from './dynamic-security.js';
import { parseDynamicSecurity } from './dynamic-security-file.js';
import type { Candidate, Selection } from './listener-policy.js';
import { counted } from './report.js';
import { readText } from './source-files.js';
import { passwordLines, readPasswordFile, type User } from './users.js';

export function convertAccess(selection: Selection, conversion: Conversion): void {
  const { files, settings, report, version } = conversion;
  const { aclFile, dynamicSecurity, foreignPlugin } = selection.primary.policy;
  if (foreignPlugin !== undefined) {
    const advice =
      'set mqtt.auth.http, and either add access rules, or set mqtt.acl.http and mqtt.acl.default = "allow" (docs/logins.md)';
    report.add('skipped', `this plugin cannot be loaded, so every client is refused: ${advice}`, foreignPlugin);
    settings.set('mqtt.auth.anonymous', 'nowhere');
    settings.set('mqtt.acl.default', 'deny');
    return;
  }
  const listeners = selection.listeners.length > 0 ? selection.listeners : [selection.primary];
  const logins = listeners.find(({ usesIdentity }) => !usesIdentity)?.policy;
  const anonymous = convertLogins(listeners, conversion);
  const passwordFile = logins?.passwordFile;
  const listed =
    (passwordFile && files.use(passwordFile, (path) => readPasswordFile(readText(path), path, report))) ?? [];
  const dynamic = dynamicSecurity && files.use(dynamicSecurity, (path) => parseDynamicSecurity(readText(path), path));
  const canApply = ({ username }: Permission): boolean => username !== '' || anonymous !== 'nowhere';
  const writeRules = (permissions: readonly Permission[]): void =>
    convertRules(permissions.filter(canApply), conversion);

  if (dynamic !== undefined) {
    // Mosquitto consults the dynamic security plugin first. So a client of the plugin, even a disabled one, overrides a
    // user of the same name in the password file.
    const { users, clientIds, permissions, shares, subscriptions } = translateDynamicSecurity(dynamic, conversion);
    const known = new Set(dynamic.clients.map(({ username }) => username));
    const others = listed.filter(({ username }) => !known.has(username));
    convertUsers([...(logins?.dynamicSecurity ? users : []), ...others], conversion);
    writeRules(permissions);
    settings.set('mqtt.acl.subscriptions', subscriptions);
    settings.set('mqtt.acl.share_rules', ruleLines(shares.filter(canApply), report));
    for (const [username, clientId] of clientIds) settings.table('mqtt.auth.client_ids').values.set(username, clientId);
    report.add('differs', 'roles and groups become rules per user', dynamicSecurity);
    report.add(
      'differs',
      'a shared subscription needs access to its plain filter, and a rule in mqtt.acl.share_rules; only $share/ entries and the subscribe default become such rules, # does not',
      dynamicSecurity,
    );
    if (aclFile !== undefined) report.add('skipped', 'acl_file: only the rules of dynamic security apply', aclFile);
    return;
  }
  convertUsers(listed, conversion);
  if (aclFile === undefined) return;
  const context = { report, version, usernames: listed.map(({ username }) => username) };
  const permissions = files.use(aclFile, (file) => translateAclFile(readText(file), { ...context, file })) ?? [];
  writeRules(permissions);
  report.add('differs', 'a subscription that matches no readable topic is rejected; Mosquitto accepts it', aclFile);
  report.add(
    'differs',
    'a shared subscription is rejected unless all its topics are readable; Mosquitto delivers the readable ones',
    aclFile,
  );
  if (logins !== undefined && passwordFile === undefined && permissions.some(({ username }) => username))
    report.add(
      'differs',
      'without a password file, user names are unverified and rules for users do not apply',
      aclFile,
    );
}

/** Writes who may connect without a password, and returns the anonymous policy. */
function convertLogins(listeners: readonly Candidate[], { settings, report }: Conversion): string {
  const identified = listeners.filter(({ usesIdentity }) => usesIdentity);
  const others = listeners.filter(({ usesIdentity }) => !usesIdentity);
  const open = others.filter(({ policy }) => policy.allowsAnonymous);
  const needsLoopback = open.every(({ line, isLocal }) => line === undefined || (isLocal && identified.length > 0));
  const scope = needsLoopback ? 'loopback' : 'everywhere';
  const anonymous = open.length > 0 && open.length === others.length ? scope : 'nowhere';
  settings.set('mqtt.auth.anonymous', anonymous);
  for (const { line, port, isLocal } of anonymous === 'nowhere' ? open : []) {
    const advice = isLocal ? '; mqtt.auth.anonymous = "loopback" admits local clients on all listeners' : '';
    report.add('differs', `listener ${port} refuses anonymous clients, because another listener does${advice}`, line);
  }
  if (anonymous !== 'nowhere') report.add('imported', `anonymous access from ${anonymous}`);
  if (identified.some(({ proof }) => proof === 'certificate'))
    settings.set('mqtt.auth.certificate_username', 'common_name');
  if (identified.some(({ proof }) => proof === 'psk')) settings.set('mqtt.auth.psk_username', 'identity');
  if (
    anonymous === 'nowhere' &&
    identified.length === 0 &&
    !others.some(({ policy }) => policy.passwordFile ?? policy.dynamicSecurity)
  )
    report.add(
      'differs',
      'there are no users and allow_anonymous is not true, so every client is refused, as since Mosquitto 2.0',
    );
  return anonymous;
}

function convertUsers(users: readonly User[], { settings, report }: Conversion): void {
  const lines = passwordLines(users, report);
  if (lines.length === 0) return;
  settings.set('mqtt.auth.password_file', settings.addFile('passwords', Buffer.from(lines.join(''))));
  report.add('imported', counted(lines.length, 'user'));
}

function convertRules(permissions: readonly Permission[], { settings, report }: Conversion): void {
  const rules = accessRules(permissions, report);
  settings.set('mqtt.acl.default', 'deny');
  settings.set('mqtt.acl.rules', rules);
  report.add('imported', counted(rules.length, 'access rule'));
  report.add('differs', 'a client that may not publish to its will topic is refused; Mosquitto only drops the will');
}
