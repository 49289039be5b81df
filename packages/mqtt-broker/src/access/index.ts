// Public API for administering the users, access rules and bans of a running cluster, and for implementing custom
// enhanced authentication methods.

export { type PreSharedKeys, parsePskFile } from '../network/transport/pre-shared-keys.js';
export type { Loss } from '../storage/losses/data-loss-record.js';
/** @internal */
export { endedGraceRecorder } from '../storage/losses/ended-grace.js';
export { LossStore } from '../storage/losses/loss-store.js';
/** @internal */
export type { StoredUser } from './access-store.js';
export { AccessStore, type Precondition, type User } from './access-store.js';
export { type AclRule, allowRuleFor } from './acl-rule.js';
export { buildAclRule, publishPermission, type RuleFields } from './acl-rule-builder.js';
export { withoutShadowed } from './acl-rule-warnings.js';
export type { AclOptions } from './auth-options.js';
export { BAN_KINDS, type Ban, type BanKind } from './ban-record-codec.js';
export { BanStore } from './ban-store.js';
export { isBridge } from './bridge-client-id.js';
export type {
  EnhancedAuthenticator,
  EnhancedClient,
  EnhancedExchange,
  EnhancedStep,
} from './enhanced-authenticator.js';
export type { HttpAuthOptions } from './http-authenticator.js';
export type { HttpAuthorizerOptions } from './http-authorizer.js';
/** @internal */
export { type HashAlgorithm, importHash, matchesImported } from './imported-hash.js';
export type { JwtOptions } from './jwt-authenticator.js';
export { parsePasswordFile, readPasswordFile } from './password-file.js';
export type { ImportedHash, PasswordHash, SaltAndKey, ScryptHash } from './password-hash.js';
/** @internal */
export { isPlainClaim } from './topic-placeholders.js';
/** @internal */
export { type Claims, checkUserClaims, loginWith, unsuppliedClaimWarning } from './user-claims.js';
export { USER_ROLES, type UserRole } from './user-record.js';
