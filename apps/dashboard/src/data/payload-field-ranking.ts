// Ranks the fields of a JSON payload by likely interest, and supplies units for known device types.
import { type Field, PATH_SEPARATOR } from './payload-fields.js';

/** The display order, used when the fields are otherwise ranked equally. */
const MEASUREMENTS = ['temperature', 'humidity', 'power', 'pressure', 'state', 'contact', 'occupancy'];
/** Matches fields that describe the device or the message rather than a measurement. */
const DIAGNOSTIC =
  /^(battery.*|linkquality|rssi|voltage|last_seen|elapsed|uptime.*|time|timestamp|ts|.*time|.*unit|id)$/;

const nameOf = ({ path }: Field): string => path.split(PATH_SEPARATOR).at(-1) ?? '';

export const isDiagnostic = (field: Field): boolean => DIAGNOSTIC.test(nameOf(field).toLowerCase());

/** Sorts measurements before diagnostics. Within each group, fields whose values change come first. */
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

/** Returns undefined for an unknown device type, whose values could be in any unit. */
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

/** Summarizes the first two fields, such as "21.4 °C · 48 %". `fields` must be sorted by byInterest(). */
export function summaryOf(topic: string, fields: readonly Field[]): string {
  const measured = fields.filter((field) => !isDiagnostic(field));
  const written = (field: Field): string => {
    const unit = unitOf(field, topic, fields);
    return unit ? `${field.text} ${unit}` : `${nameOf(field)} ${field.text}`;
  };
  return (measured.length > 0 ? measured : fields).slice(0, 2).map(written).join(' · ');
}
