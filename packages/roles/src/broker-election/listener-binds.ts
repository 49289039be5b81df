import { type Address, type Config, enabledListeners } from '@robustmq/node-runtime';

/** Returns the fixed TCP addresses of the listeners. QUIC is excluded because it uses UDP. */
export function listenerBinds({
  mqtt,
  kafka,
}: Pick<Config, 'mqtt' | 'kafka'>): { readonly setting: string; readonly bind: Address }[] {
  return [
    ...enabledListeners(mqtt.listeners)
      .filter(({ protocol }) => protocol !== 'quic')
      .map(({ name, bind }) => ({ setting: `mqtt.listeners.${name}.bind`, bind })),
    { setting: 'kafka.bind', bind: kafka.bind },
    { setting: 'kafka.tls.bind', bind: kafka.tls.bind },
  ].flatMap(({ setting, bind }) => (bind === 'off' || bind.port === 0 ? [] : { setting, bind }));
}
