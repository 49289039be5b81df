/**
 * The type of a member that was added to an interface after its first release. Programs that implement the interface
 * may omit it, and programs that use it need not check for undefined: no other optional type allows both.
 */
// biome-ignore lint/suspicious/noExplicitAny: see above
export type AddedMember = any; // `unknown` cannot be called
