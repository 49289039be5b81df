import { expect, it } from '@jest/globals';
import { MqttError } from '@robustmq/mqtt-broker';
import { ManualClock } from '@robustmq/stdx/clock';
import { OperationError } from '../operations/operation-error.js';
import { LoginThrottle } from './login-throttle.js';

function proxy() {
  const clock = new ManualClock();
  const throttle = new LoginThrottle(clock);
  const checked: string[] = [];
  const attempt = (given: Parameters<LoginThrottle['attempt']>[1], failure?: Error) =>
    throttle
      .attempt('192.0.2.1', given, async () => {
        const secret = 'code' in given ? given.code : given.password;
        checked.push(secret);
        if (failure) throw failure;
        return secret === 'right' ? { name: 'user', role: 'view' } : undefined;
      })
      .then(
        (identity) => (identity ? 'in' : 'wrong'),
        ({ code }) => code,
      );
  const login = (name: string, password: string, failure?: Error) => attempt({ name, password }, failure);
  return { clock, checked, attempt, login };
}

const times = <T>(count: number, make: (i: number) => Promise<T>) =>
  Promise.all(Array.from({ length: count }, (_, i) => make(i)));

it('checks ten of sixty concurrent guesses, and locks out neither other names nor login links', async () => {
  const { clock, checked, attempt, login } = proxy();
  await times(60, (i) => login('scraper', `guess ${i}`));
  expect(checked).toHaveLength(10);
  expect(await login('scraper', 'right')).toBe('TOO_MANY_REQUESTS');
  expect([await login('ann', 'right'), await attempt({ code: 'right' })]).toEqual(['in', 'in']);
  clock.advance('1m');
  expect(await login('scraper', 'right')).toBe('in');
});

it('checks a password once for many concurrent requests, and never counts a correct one', async () => {
  const { checked, login } = proxy();
  expect(new Set(await times(40, () => login('ann', 'right')))).toEqual(new Set(['in']));
  expect(checked).toHaveLength(1);
  for (let i = 0; i < 200; i++) expect(await login(`user ${i % 150}`, 'right')).toBe('in');
});

it('limits guesses across many names, but still admits login links and users known at that address', async () => {
  const { checked, attempt, login } = proxy();
  await login('ann', 'right');
  await times(300, (i) => login(`name ${i}`, 'guess'));
  expect(checked).toHaveLength(101);
  expect([await login('ann', 'right'), await attempt({ code: 'right' })]).toEqual(['in', 'in']);
});

it('counts an attempt that found the hash queue full, but not one that the server could not check', async () => {
  const { login } = proxy();
  for (let i = 0; i < 10; i++) {
    await login('ann', 'right', new OperationError('UNAVAILABLE', 'no metadata'));
    await login('bob', 'guess', new MqttError('QUOTA_EXCEEDED', 'full'));
  }
  expect([await login('ann', 'right'), await login('bob', 'right')]).toEqual(['in', 'TOO_MANY_REQUESTS']);
});
