import { AccessStore, type User as StoredUser } from '@robustmq/mqtt-broker/access';
import * as z from 'zod';
import { WHOLE_PAGE } from '../api-schemas/v2/common-fields.js';
import { DeletedUser, type Result, Role, User, UserList } from '../api-schemas/v2/index.js';
import { itemOperation } from './item-operation.js';
import { type Context, defineOperation } from './operation.js';
import { asInvalidField, conflict, notFound, OperationError } from './operation-error.js';
import { pageOf } from './paging.js';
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

const findUser = async (name: string, context: Context<'metadata'>) =>
  (await (await storeOf(context)).users()).find((user) => user.name === name);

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

const getUser = itemOperation(listUsers, { noun: 'user', input: z.strictObject({ username }), output: User });

const UserSettings = z.strictObject({
  username,
  password: password.optional().describe('Required for a new user. If omitted, the password is unchanged.'),
  role: z
    .enum([...Role.options, 'none'])
    .optional()
    .describe('If omitted, the role is unchanged.'),
  scram: z.boolean().default(true).describe('False stores only the scrypt hash, which disables SCRAM-SHA-256.'),
});
type UserSettings = z.output<typeof UserSettings>;

const createUser = defineOperation({
  summary: 'Adds a user',
  method: 'POST',
  path: '/users',
  status: 201,
  role: 'admin',
  needs: 'metadata',
  input: UserSettings.extend({ password }),
  run: async (input, context) => {
    if ((await findUser(input.username, context)) === undefined) return saveUser(input, context);
    throw conflict(`User ${input.username} exists.`, 'To change it, use PUT.');
  },
  audit: describeChange,
});

export const setUser = defineOperation({
  summary: 'Adds a user, or changes its password or role',
  method: 'PUT',
  path: '/users/{username}',
  role: 'admin',
  needs: 'metadata',
  input: UserSettings,
  run: saveUser,
  audit: describeChange,
});

async function saveUser(settings: UserSettings, context: Context<'metadata'>): Promise<Result> {
  const { username: name, password, role, scram } = settings;
  const { mqtt } = context.config();
  const store = await storeOf(context);
  if (password === undefined) {
    if (role === undefined) throw new OperationError('INVALID_REQUEST', 'Specify a password or a role.');
    if (!(await store.setRole(name, role))) throw noUser(name);
    return { message: role === 'none' ? `${name} no longer has a role.` : `${name} has the role ${role}.` };
  }
  const firstUser = await firstUserWarning(mqtt, store);
  await store
    .setUser(name, password, { scram: scram ? 'kept' : 'none', ...(role && { role }) })
    .catch(asInvalidField(password === '' ? 'password' : 'username'));
  const warnings = presentWarnings([await configuredUserWarning(mqtt.auth, name), nameWarning(name), firstUser]);
  return { message: `User ${name} saved on all nodes.`, warnings };
}

function describeChange({ username: name, password, role }: UserSettings): string {
  const change = password === undefined ? `changed the user ${name}` : `set the password of the user ${name}`;
  return role === undefined
    ? change
    : `${change}, who ${role === 'none' ? 'no longer has a role' : `has the role ${role}`}`;
}

export const deleteUser = defineOperation({
  summary: 'Removes a user and closes its connections',
  method: 'DELETE',
  path: '/users/{username}',
  role: 'admin',
  needs: 'metadata',
  input: z.strictObject({ username, keepConnections: z.boolean().default(false) }),
  output: DeletedUser,
  preview: async ({ username: name, keepConnections }, context) => {
    if ((await findUser(name, context)) === undefined) throw noUser(name);
    const warnings = presentWarnings([await configuredUserWarning(context.config().mqtt.auth, name)]);
    const closed = keepConnections || warnings ? '' : ', and its connections would be closed';
    return {
      message: `User ${name} would be deleted with its password${closed}.`,
      wouldDelete: { users: 1 },
      warnings,
    };
  },
  run: async ({ username: name, keepConnections }, context) => {
    const outcome = await (await storeOf(context)).removeUser(name, {
      connections: keepConnections ? 'keep' : 'close',
    });
    const warning = await configuredUserWarning(context.config().mqtt.auth, name);
    if (outcome === 'unknown') throw noUser(name, warning);
    if (warning !== undefined)
      return { message: `${name} is removed from the metadata.`, connectionsClosed: false, warnings: [warning] };
    const message = `User ${name} removed. Its connections ${keepConnections ? 'stay open' : 'are closed on all nodes'}.`;
    return { message, connectionsClosed: !keepConnections };
  },
  audit: ({ username: name }) => `removed the user ${name}`,
});

const noUser = (name: string, hint?: string) => notFound(`User ${name} not found.`, hint);

export const userOperations = { listUsers, createUser, getUser, setUser, deleteUser };
