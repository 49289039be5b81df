/**
 * The steps of a start. Log lines have their `number` and `name`, which scripts may look for: 3 is not used any more.
 */
export const STEPS = {
  grpc: { number: 1, name: 'grpc', notDone: 'the gRPC server did not start' },
  http: { number: 1, name: 'http', notDone: 'the HTTP server did not start' },
  meta: { number: 2, name: 'meta', notDone: 'the metadata did not start' },
  journal: { number: 4, name: 'journal' },
  registration: { number: 5, name: 'registration', notDone: 'this node was not registered' },
  claim: { number: 6, name: 'claim', notDone: 'this node did not become the broker' },
  storage: { number: 6, name: 'storage' },
  broker: { number: 6, name: 'broker' },
  ready: { number: 7, name: 'ready', notDone: 'this node did not become ready' },
} as const;

/** The activity during the last step. Everything has started by then, so health says how the node is. */
export const AWAITING_READINESS = `starting ${STEPS.ready.name}`;
