export { loadTlsFiles } from '../tls-files.js';
export { loadRpcTls, type RpcTls } from './rpc-tls.js';
