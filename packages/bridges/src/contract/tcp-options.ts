/**
 * The options of every connection that a bridge opens. Node abandons each address of a name but the last after 250 ms,
 * which is less than a round trip over a satellite. This allows for one lost SYN, and still reaches the fourth address
 * within the 10 s for connecting. The default of the process belongs to the application.
 */
export const TCP_OPTIONS = { autoSelectFamilyAttemptTimeout: 2500 } as const;
