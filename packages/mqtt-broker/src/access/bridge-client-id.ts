// Client ids that are reserved for this broker's bridges, and for its in-process workers, which have the same exemptions.

const BRIDGE = '$bridge/';

/** Returns a bridge's client id. Ordinary clients may not use such an id. */
export const bridgeClientId = (name: string): string => `${BRIDGE}${name}`;

/** No bridge has a slash in its name. */
export const workerClientId = (id: string): string => bridgeClientId(`worker/${id}`);

export const isBridge = (clientId: string): boolean => clientId.charCodeAt(0) === DOLLAR && clientId.startsWith(BRIDGE);

export const originOf = (clientId: string): 'bridge' | 'client' => (isBridge(clientId) ? 'bridge' : 'client');

const DOLLAR = 0x24;
