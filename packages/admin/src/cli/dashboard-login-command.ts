import { formatAddress, RuntimeError } from '@robustmq/node-runtime';
import { httpAddress, withMetadata, withRunningAddresses } from '@robustmq/roles';
import { localCommand } from './command-definition.js';
import { CONFIG_FLAGS, JSON_FLAG } from './config-flags.js';

export const dashboardCommand = localCommand({
  typed: 'dashboard',
  about: 'print a dashboard login URL, valid for one login within an hour',
  flags: { ...CONFIG_FLAGS, ...JSON_FLAG },
  examples: [{ typed: 'dashboard --data-path /var/lib/robustmq', does: 'use the server with this data directory' }],
  run: async (_, { load, result, user }) => {
    const loaded = load();
    if (loaded.config.http.login === 'off')
      throw new RuntimeError('USAGE', 'http.login is "off": this server has no dashboard');
    const address = await httpAddress(loaded);
    const { loginUrl, newCode } = await import('../http-api/login-sessions.js');
    const code = await withMetadata(await withRunningAddresses(loaded), (meta) => newCode(meta, user.who));
    const url = loginUrl(formatAddress(address), code);
    return result({ url }, url);
  },
});
