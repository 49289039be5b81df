// TLS files are read for each connection, so a renewed certificate applies from the next connection.

export { readTlsFiles, type TlsFiles } from '@robustmq/stdx/tls-files';
