export { loadRpcTls, type RpcTls } from './rpc-tls.js';
export { loadTlsFiles } from './tls-files.js';
