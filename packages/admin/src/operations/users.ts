import { AccessStore, type User as StoredUser } from '@robustmq/mqtt-broker/access';
import * as z from 'zod';
import { WHOLE_PAGE } from '../api-schemas/v2/common-fields.js';
import { DeletedUser, ReplacedUser, type Result, Role, User, UserList } from '../api-schemas/v2/index.js';
import { ApiTokenStore } from './api-token-store.js';
import { itemOperation } from './item-operation.js';
import { withDisconnect } from './message-deletion.js';
import { type Context, defineOperation } from './operation.js';
import { asInvalidField, conflict, notFound, OperationError } from './operation-error.js';
import { pageOf } from './paging.js';
import { remainingTokensWarning, tokensCreatedBy } from './tokens.js';
import { configuredUserWarning, firstUserWarning, nameWarning, presentWarnings } from './user-name-warnings.js';

const username = z.string().describe('The name of the user.');
const password = z.string().max(65_535);

const SCRAM_STATUS = { kept: 'enabled', none: 'disabled', 'not yet': 'enabledAfterNextLogin' } as const;
const toUser = ({ name, role, scram }: StoredUser): User => ({
  username: name,
  role,
  scramStatus: SCRAM_STATUS[scram],
});

const storeOf = async ({ meta }: Context<'metadata'>) => new AccessStore(await meta());

const findUser = async (name: string, context: Context<'metadata'>) => (await storeOf(context)).user(name);

export const listUsers = defineOperation({
  summary: 'Lists users',
  method: 'GET',
  path: '/users',
  role: 'admin',
  needs: 'metadata',
  input: z.strictObject(WHOLE_PAGE),
  output: UserList,
  run: async (page, context) =>
    pageOf((await (await storeOf(context)).users()).map(toUser), page, (user) => user.username),
});

const getUser = itemOperation(listUsers, {
  noun: 'user',
  input: z.strictObject({ username }),
  output: User,
  find: (id, context) => findUser(id.username, context).then((user) => user && toUser(user)),
});

const UserSettings = z.strictObject({
  username,
  password: password.optional().describe('Required for a new user. If omitted, the password is unchanged.'),
  role: z
    .enum([...Role.options, 'none'])
    .optional()
    .describe('If omitted, the role is unchanged.'),
  scram: z.boolean().default(true).describe('False stores only the scrypt hash, which disables SCRAM-SHA-256.'),
  keepConnections: z
    .boolean()
    .optional()
    .describe('True leaves MQTT and Kafka connections open when the password changes. Logins always end.'),
});
type UserSettings = z.output<typeof UserSettings>;

const createUser = defineOperation({
  summary: 'Adds a user',
  method: 'POST',
  path: '/users',
  status: 201,
  replacedOutput: ReplacedUser,
  role: 'admin',
  needs: 'metadata',
  input: UserSettings.omit({ keepConnections: true }).extend({ password }),
  run: async (input, context) => {
    if ((await findUser(input.username, context)) !== undefined)
      throw conflict(`User ${input.username} exists.`, 'To change it, use PUT.');
    const { replaced, ...saved } = await saveUser(input, context);
    return replaced
      ? { ...saved, replaced, message: `${saved.message} This replaced a user that was added at the same time.` }
      : saved;
  },
  audit: (input, output) => describeChange('replaced' in output ? 'replaced' : 'added', input),
});

export const setUser = defineOperation({
  summary: 'Adds a user, or changes its password or role',
  method: 'PUT',
  path: '/users/{username}',
  role: 'admin',
  needs: 'metadata',
  input: UserSettings,
  preview: async ({ username: name, password, role, keepConnections }, context) => {
    const store = await storeOf(context);
    const preview = { message: `User ${name} would be saved.`, wouldDelete: {} };
    if (password === undefined) {
      if (role === undefined) throw noChange();
      if ((await store.loginOf(name)) === undefined) throw noUser(name);
      return preview;
    }
    const isChanged = await store
      .wouldChangePassword(name, password)
      .catch(asInvalidField(password === '' ? 'password' : 'username'));
    if (!isChanged || keepConnections || (await configuredUserWarning(context.config().mqtt.auth, name)))
      return preview;
    const message = `The password of ${name} would change, and its connections would be closed.`;
    return withDisconnect({ ...preview, message }, { kind: 'user', value: name }, context);
  },
  run: (input, context) => saveUser(input, context).then(({ message, warnings }) => ({ message, warnings })),
  audit: (input) => describeChange(input.password === undefined ? 'changed' : 'set the password of', input),
});

async function saveUser(settings: UserSettings, context: Context<'metadata'>): Promise<Result & { replaced: boolean }> {
  const { username: name, password, role, scram, keepConnections } = settings;
  const { mqtt } = context.config();
  const store = await storeOf(context);
  const tokens = remainingTokensWarning(name, await tokensCreatedBy(name, context));
  const isDemoted = role !== undefined && role !== 'admin';
  if (password === undefined) {
    if (role === undefined) throw noChange();
    if (!(await store.setRole(name, role))) throw noUser(name);
    const message = role === 'none' ? `${name} no longer has a role.` : `${name} has the role ${role}.`;
    return { message, replaced: true, warnings: presentWarnings([isDemoted ? tokens : undefined]) };
  }
  const firstUser = await firstUserWarning(mqtt, store);
  const outcome = await store
    .saveUser(name, password, {
      scram: scram ? 'kept' : 'none',
      connections: keepConnections ? 'keep' : 'close',
      ...(role && { role }),
    })
    .catch(asInvalidField(password === '' ? 'password' : 'username'));
  const replaced = outcome !== 'created';
  const losesAccess = outcome === 'changed' || (replaced && isDemoted);
  const warnings = presentWarnings([
    await configuredUserWarning(mqtt.auth, name),
    nameWarning(name),
    firstUser,
    losesAccess ? tokens : undefined,
  ]);
  return { message: `User ${name} saved on all nodes.`, replaced, warnings };
}

function describeChange(change: string, { username: name, role }: UserSettings): string {
  const withRole = role === undefined ? '' : `, who has ${role === 'none' ? 'no role' : `the role ${role}`}`;
  return `${change} the user ${name}${withRole}`;
}

export const deleteUser = defineOperation({
  summary: 'Removes a user and closes its connections',
  method: 'DELETE',
  path: '/users/{username}',
  role: 'admin',
  needs: 'metadata',
  input: z.strictObject({
    username,
    keepConnections: z.boolean().default(false),
    revokeTokens: z.boolean().default(false).describe('Also revokes the API tokens that the user created.'),
  }),
  output: DeletedUser,
  preview: async ({ username: name, keepConnections, revokeTokens }, context) => {
    const { configured, apiTokens } = await planRemoval(name, context);
    const revoked = revokeTokens ? apiTokens : [];
    const closed = keepConnections || configured ? '' : ', and its connections would be closed';
    const offer = 'To revoke them too, use --revoke-tokens (revokeTokens in the API)';
    const preview = {
      message: `User ${name} would be deleted with its password${closed}.${revokedText('would be', revoked)}`,
      wouldDelete: { users: 1, tokens: revoked.length },
      warnings: presentWarnings([
        configured,
        revokeTokens ? undefined : remainingTokensWarning(name, apiTokens, offer),
      ]),
    };
    return closed === '' ? preview : withDisconnect(preview, { kind: 'user', value: name }, context);
  },
  run: async ({ username: name, keepConnections, revokeTokens }, context) => {
    const { configured, apiTokens } = await planRemoval(name, context);
    const revoked = revokeTokens ? apiTokens : [];
    // The user is removed last, so that the request can be repeated after a failure.
    for (const token of revoked) await new ApiTokenStore(await context.meta()).revoke(token);
    await (await storeOf(context)).removeUser(name, { connections: keepConnections ? 'keep' : 'close' });
    const removed = configured
      ? `${name} is removed from the metadata.`
      : `User ${name} removed. Its connections ${keepConnections ? 'stay open' : 'are closed on all nodes'}.`;
    return {
      message: removed + revokedText('are', revoked),
      connectionsClosed: !configured && !keepConnections,
      apiTokens,
      tokensRevoked: revoked.length > 0,
      warnings: presentWarnings([configured, revokeTokens ? undefined : remainingTokensWarning(name, apiTokens)]),
    };
  },
  audit: ({ username: name }, { apiTokens, tokensRevoked }) =>
    `removed the user ${name}${tokensRevoked ? `, and revoked its API tokens: ${apiTokens.join(', ')}` : ''}`,
});

/** Errors: NOT_FOUND. */
async function planRemoval(name: string, context: Context<'metadata'>) {
  const configured = await configuredUserWarning(context.config().mqtt.auth, name);
  if ((await (await storeOf(context)).loginOf(name)) === undefined) throw noUser(name, configured);
  return { configured, apiTokens: await tokensCreatedBy(name, context) };
}

const revokedText = (verb: string, tokens: readonly string[]): string =>
  tokens.length === 0 ? '' : ` Its API tokens ${verb} revoked: ${tokens.join(', ')}.`;

const noChange = () => new OperationError('INVALID_REQUEST', 'Specify a password or a role.');
const noUser = (name: string, hint?: string) => notFound(`User ${name} not found.`, hint);

export const userOperations = { listUsers, createUser, getUser, setUser, deleteUser };
