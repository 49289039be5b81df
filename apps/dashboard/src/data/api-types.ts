// The types of the server's API. Only types are imported, so no server code is bundled.
export type * from '@robustmq/admin/api';
