/** The startup steps. Scripts may match the log fields `step` and `stepName`, so numbers and names never change. */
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

/** The activity during the last step. All components have started by then, so the health report describes the node. */
export const AWAITING_READINESS = `starting ${STEPS.ready.name}`;
