// Twelve kinds of devices. Each yields the times of its messages, in seconds since a Monday at midnight.

import type { Prng } from '@robustmq/stdx/prng';

export const HOUR = 3600;
export const DAY = 24 * HOUR;

export interface DeviceKind {
  /**
   * `regular` topics must be reported when they stop. `irregular` topics must never be reported.
   */
  readonly expected: 'regular' | 'irregular';
  /** Devices behind one gateway share its client id. */
  readonly perClient?: number;
  /** Returns a device: a function from the time of one message to the time of the next. */
  readonly create: (prng: Prng) => (last: number) => number;
}

const exponential = (prng: Prng, mean: number) => Math.ceil(-mean * Math.log(prng.between(1, 1e6) / (1e6 + 1)));
const every = (seconds: number, jitter: number) => (prng: Prng) => (last: number) =>
  last + seconds + prng.between(0, 2 * jitter) - jitter;

export const DEVICE_KINDS: Readonly<Record<string, DeviceKind>> = {
  'power-meter': { expected: 'regular', create: every(10, 1) },
  freezer: { expected: 'regular', perClient: 10, create: every(30, 2) },
  'water-meter': { expected: 'regular', perClient: 25, create: every(300, 5) },
  'soil-sensor': { expected: 'regular', create: every(HOUR, 120) },
  'tank-level': { expected: 'regular', create: every(12 * HOUR, 600) },
  'weak-wifi': {
    expected: 'regular',
    create: (prng) => (last) => {
      let next = last + 60;
      while (prng.between(1, 10) === 1) next += 60;
      return next;
    },
  },
  // Publishes on change, and after 15 minutes without one.
  thermostat: { expected: 'regular', create: (prng) => (last) => last + Math.min(900, exponential(prng, 2 * HOUR)) },
  'solar-inverter': {
    expected: 'irregular',
    create: (prng) => (last) => {
      const midnight = last - (last % DAY);
      if (last - midnight < 7 * HOUR) return midnight + 7 * HOUR + prng.between(0, HOUR);
      const isDusk = last - midnight > 17 * HOUR && prng.between(1, 20) === 1;
      return isDusk ? midnight + DAY + 7 * HOUR + prng.between(0, HOUR) : last + 60;
    },
  },
  'office-machine': {
    expected: 'irregular',
    create: () => (last) => {
      const day = Math.floor(last / DAY);
      if (last % DAY < 18 * HOUR) return Math.max(last + 120, day * DAY + 8 * HOUR);
      return (day + (day % 7 === 4 ? 3 : 1)) * DAY + 8 * HOUR;
    },
  },
  'door-contact': {
    expected: 'irregular',
    create: (prng) => {
      const mean = prng.between(600, 8 * HOUR);
      let isOpen = false;
      return (last) => {
        isOpen = !isOpen;
        return last + (isOpen ? exponential(prng, mean) : prng.between(2, 30));
      };
    },
  },
  'well-pump': {
    expected: 'irregular',
    create: (prng) => {
      let left = 0;
      return (last) => {
        if (left-- > 0) return last + 10;
        left = prng.between(5, 15);
        return last + exponential(prng, 1200);
      };
    },
  },
  // Someone tries a device for up to three hours, or it announces itself once.
  'one-off': {
    expected: 'irregular',
    create: (prng) => {
      let left = prng.between(0, 1) * prng.between(1, 2000);
      return (last) => (left-- >= 0 ? last + 5 : Number.POSITIVE_INFINITY);
    },
  },
};
