/** The reason of the event for a client's own DISCONNECT. Events have no code for it, so their readers compare this. */
export const CLIENT_DISCONNECTED = 'it disconnected';
