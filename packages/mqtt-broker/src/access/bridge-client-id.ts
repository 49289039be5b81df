// Client ids that are reserved for this broker's bridges and embedded workers. client-kinds.ts says how those differ.

const BRIDGE = '$bridge/';

/** Returns a bridge's client id. Ordinary clients may not use such an id. */
export const bridgeClientId = (name: string): string => `${BRIDGE}${name}`;

/** No bridge has a slash in its name. */
export const workerClientId = (id: string): string => bridgeClientId(`worker/${id}`);

// For a difference in behaviour, add a property to client-kinds.ts instead of calling this.
export const isBridge = (clientId: string): boolean => clientId.charCodeAt(0) === DOLLAR && clientId.startsWith(BRIDGE);

const DOLLAR = 0x24;
