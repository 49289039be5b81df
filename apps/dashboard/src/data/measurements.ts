// Which fields of a JSON payload people look for first, and the units of those that their sender documents.
import { BETWEEN_NAMES, type Field } from './fields.js';

/** In the order in which they are shown, where all or none of them change. */
const MEASUREMENTS = ['temperature', 'humidity', 'power', 'pressure', 'state', 'contact', 'occupancy'];
/** Fields about the device and the message, and not about what is measured. */
const DIAGNOSTIC =
  /^(battery.*|linkquality|rssi|voltage|last_seen|elapsed|uptime.*|time|timestamp|ts|.*time|.*unit|id)$/;

const nameOf = ({ path }: Field): string => path.split(BETWEEN_NAMES).at(-1) ?? '';

export const isDiagnostic = (field: Field): boolean => DIAGNOSTIC.test(nameOf(field).toLowerCase());

/** Measurements before diagnostics, and of each first those that change. */
export function byInterest(fields: readonly Field[], isChanging: (path: string) => boolean): Field[] {
  const rank = (field: Field): number => {
    const known = MEASUREMENTS.indexOf(nameOf(field).toLowerCase());
    const usual = known >= 0 ? known : MEASUREMENTS.length + (field.value === undefined ? 1 : 0);
    return (isDiagnostic(field) ? 200 : 0) + (isChanging(field.path) ? 0 : 100) + usual;
  };
  const ranks = new Map(fields.map((field) => [field, rank(field)]));
  return fields.toSorted((one, other) => (ranks.get(one) ?? 0) - (ranks.get(other) ?? 0));
}

const ZIGBEE2MQTT = new Map(
  Object.entries({ temperature: '°C', humidity: '%', battery: '%', power: 'W', energy: 'kWh', current: 'A' }),
);
const TASMOTA = new Map(
  Object.entries({ Humidity: '%', Power: 'W', Voltage: 'V', Current: 'A', Total: 'kWh', Today: 'kWh' }),
);

/** Undefined where the sender is not known: a temperature may be in any unit. */
export function unitOf(field: Field, topic: string, fields: readonly Field[]): string | undefined {
  if (field.value === undefined) return undefined;
  if (topic.startsWith('zigbee2mqtt/')) return ZIGBEE2MQTT.get(field.path);
  if (!/(^|\/)tele\/(.*\/)?SENSOR$/.test(topic)) return undefined;
  const name = nameOf(field);
  if (name !== 'Temperature')
    return name === 'Humidity' || field.path.startsWith('ENERGY') ? TASMOTA.get(name) : undefined;
  const scale = fields.find(({ path }) => path === 'TempUnit')?.text;
  return scale && `°${scale}`;
}

/** The first two fields in one line: "21.4 °C · 48 %". `fields`: as byInterest() sorts them. */
export function summaryOf(topic: string, fields: readonly Field[]): string {
  const measured = fields.filter((field) => !isDiagnostic(field));
  const written = (field: Field): string => {
    const unit = unitOf(field, topic, fields);
    return unit ? `${field.text} ${unit}` : `${nameOf(field)} ${field.text}`;
  };
  return (measured.length > 0 ? measured : fields).slice(0, 2).map(written).join(' · ');
}
