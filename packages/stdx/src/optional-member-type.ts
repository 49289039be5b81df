/**
 * The type of a member that was added to an interface after its first release. Implementers may omit the member, and
 * callers need not check for undefined. No other optional type allows both.
 */
// biome-ignore lint/suspicious/noExplicitAny: see above
export type AddedMember = any; // `unknown` cannot be called
