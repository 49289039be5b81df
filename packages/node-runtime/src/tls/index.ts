// RpcTls is the interface of the TLS credentials for traffic between nodes, and loadRpcTls() reads fixed ones from
// files. ClusterTls implements it for a running node: its certificates can be renewed, or derived from the secret.

export { type ClusterTls, loadClusterTls } from './rpc-cluster-tls.js';
export { loadPeerAccess, type PeerAccess, peerAccess } from './rpc-peer-access.js';
export { loadRpcTls, type RpcTls } from './rpc-tls.js';
export { loadTlsFiles } from './tls-files.js';
