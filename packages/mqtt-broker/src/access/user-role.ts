/**
 * Dashboard roles. Each includes the previous ones: `view` shows names and statistics, `read` shows payloads, `operate`
 * controls the broker, and `admin` manages access. A node treats an unknown stored role as no role.
 */
export const USER_ROLES = ['view', 'read', 'operate', 'admin'] as const;
export type UserRole = (typeof USER_ROLES)[number];
