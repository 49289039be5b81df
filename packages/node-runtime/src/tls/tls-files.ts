import { readTlsFiles, TlsFileError, type TlsFiles, type TlsPem } from '@robustmq/stdx/tls-files';
import { RuntimeError } from '../errors.js';

/** Reads the TLS files of a configuration table. Throws CONFIG_UNREADABLE or CONFIG_INVALID. */
export async function loadTlsFiles(files: TlsFiles, table: string): Promise<TlsPem> {
  try {
    return await readTlsFiles(files, table);
  } catch (error) {
    if (!(error instanceof TlsFileError)) throw error;
    const code = error.kind === 'unreadable' ? 'CONFIG_UNREADABLE' : 'CONFIG_INVALID';
    throw new RuntimeError(code, error.message, { cause: error });
  }
}
