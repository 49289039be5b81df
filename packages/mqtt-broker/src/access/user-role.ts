/**
 * Each role may do what those before it may: see names and numbers, see payloads, operate the broker, change who may do
 * what. A node that does not know a stored role treats the user as one without a role.
 */
export const USER_ROLES = ['view', 'read', 'operate', 'admin'] as const;
export type UserRole = (typeof USER_ROLES)[number];
