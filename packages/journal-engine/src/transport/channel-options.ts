import { RPC_LIMITS } from './rpc-limits.js';

/** How connections between nodes behave, whatever travels on them. */
export const CHANNEL_OPTIONS = {
  // grpc-js waits 1 s to 120 s between attempts by default: far longer than a restart takes.
  'grpc.initial_reconnect_backoff_ms': 50,
  /** @deprecated grpc-js ignores it. */
  'grpc.min_reconnect_backoff_ms': 50,
  'grpc.max_reconnect_backoff_ms': 1000,
  // A dead node is noticed within six seconds; a stalled one that answers within five is kept.
  'grpc.keepalive_time_ms': 1000,
  'grpc.keepalive_timeout_ms': 5000,
  'grpc.keepalive_permit_without_calls': 1,
  'grpc.max_receive_message_length': RPC_LIMITS.messageBytesMax,
  'grpc.max_send_message_length': RPC_LIMITS.messageBytesMax,
  // Retries are ours: only we know what is safe to repeat.
  'grpc.enable_retries': 0,
  // Nodes speak to each other directly, whatever http_proxy says in the environment: a proxy would read the shared
  // secret.
  'grpc.enable_http_proxy': 0,
  // Without this option each look for an address also asks DNS for a TXT record with settings, which does not exist.
  'grpc.service_config_disable_resolution': 1,
  // A node may come back under its name with another address; grpc-js looks again every 30 s by default.
  'grpc.dns_min_time_between_resolutions_ms': 1000,
  // No two clients share a connection: closing one must not be felt by the other.
  'grpc.use_local_subchannel_pool': 1,
};
