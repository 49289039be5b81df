import { type Address, type Config, enabledListeners } from '@robustmq/node-runtime';

/** Returns the fixed TCP addresses of the listeners. QUIC is excluded because it uses UDP. */
export function listenerBinds({ mqtt }: Pick<Config, 'mqtt'>): { readonly setting: string; readonly bind: Address }[] {
  return enabledListeners(mqtt.listeners)
    .filter(({ protocol, bind }) => protocol !== 'quic' && bind.port !== 0)
    .map(({ name, bind }) => ({ setting: `mqtt.listeners.${name}.bind`, bind }));
}
