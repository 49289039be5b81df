import type { BrokerHooks } from '@robustmq/mqtt-broker';

export const tokenLogin = (ownerOf: (token: string) => Promise<string | undefined>): BrokerHooks => ({
  authenticators: [
    async ({ password }) => {
      if (password === undefined) return 'unknown';
      const username = await ownerOf(password.toString());
      return username === undefined ? 'refused' : { kind: 'accepted', username };
    },
  ],
});
