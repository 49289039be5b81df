// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of access rules are plain text
import { type BrokerOptions, hashPassword } from '@robustmq/mqtt-broker';

export const auth = {
  users: { ann: await hashPassword('secret') },
  acl: { rules: ['allow all devices/${clientid}/#', 'allow subscribe user=ann #'] },
} satisfies BrokerOptions['auth'];
