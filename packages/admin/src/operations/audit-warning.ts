// The warning of a change that was made, but whose audit entry could not be written.

import { errorMessage } from '@robustmq/stdx/coded-error';

const PREFIX = 'the change is not in the audit log: ';

export const auditWarning = (error: unknown): string => PREFIX + errorMessage(error);

export const isAuditWarning = (warning: string): boolean => warning.startsWith(PREFIX);
