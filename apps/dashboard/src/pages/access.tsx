import type { JSX } from 'preact';
import type { Role } from '../data/api-types.js';
import { hasRole, login } from '../data/login-state.js';
import { link, route } from '../data/router.js';
import { Rules } from './access-rules.js';
import { ApiTokens } from './api-tokens.js';
import { AuditLog } from './audit-log.js';
import { Bans } from './bans.js';
import { Users } from './users.js';

interface Tab {
  readonly of: string;
  readonly name: string;
  readonly role: Role;
  readonly Body: () => JSX.Element;
}

const TABS: readonly Tab[] = [
  { of: 'users', name: 'Users', role: 'admin', Body: Users },
  { of: 'rules', name: 'Rules', role: 'admin', Body: Rules },
  { of: 'bans', name: 'Bans', role: 'operate', Body: Bans },
  { of: 'tokens', name: 'API tokens', role: 'admin', Body: ApiTokens },
  { of: 'changes', name: 'Audit log', role: 'admin', Body: AuditLog },
];

export function Access(): JSX.Element {
  const allowed = TABS.filter(({ role }) => hasRole(role));
  const shown = allowed.find(({ of }) => of === route.value.query.get('of')) ?? allowed[0];
  return (
    <>
      <h1 class="unseen">Access</h1>
      {shown ? (
        <>
          <nav class="pick sub" aria-label="Access">
            {allowed.map(({ of, name }) => (
              <a
                key={of}
                href={link('access', { of, q: undefined })}
                aria-current={of === shown.of ? 'page' : undefined}
              >
                {name}
              </a>
            ))}
          </nav>
          <shown.Body />
        </>
      ) : (
        <p>
          {login.value?.username} has the role {login.value?.role}. Users, rules and bans require the operate or admin
          role.
        </p>
      )}
    </>
  );
}
