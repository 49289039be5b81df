// The TLS files of a bridge are read at each connection, so a renewed one is in force at the next.

export { readTlsFiles, type TlsFiles } from '@robustmq/stdx/tls-files';
