/** The package version, published in `$SYS/broker/version`. A test checks it against package.json. */
export const BROKER_VERSION = '0.15.0';
