/**
 * The startup steps. Scripts may match the log fields `step` and `stepName`, so numbers and names never change.
 * `notDone` and `waitsFor` are parts of messages: what has not happened if the step does not finish, and what it is
 * waiting for.
 */
export const STEPS = {
  join: { number: 0, name: 'join', notDone: 'this node has not joined its cluster' },
  grpc: { number: 1, name: 'grpc', notDone: 'the gRPC server did not start' },
  http: { number: 1, name: 'http', notDone: 'the HTTP server did not start' },
  meta: {
    number: 2,
    name: 'meta',
    notDone: 'the metadata did not start',
    waitsFor:
      'waiting for a metadata leader, which needs a quorum of the metadata nodes, or all of them in a new cluster',
  },
  admission: {
    number: 2,
    name: 'admission',
    notDone: 'this node was not admitted',
    waitsFor: 'waiting for the metadata, or for another process with the id of this node',
  },
  journal: { number: 4, name: 'journal', waitsFor: 'waiting for the metadata, the journal disks or the object store' },
  registration: {
    number: 5,
    name: 'registration',
    notDone: 'this node was not registered',
    waitsFor: 'waiting for the metadata to store the registration of this node',
  },
  // No `waitsFor`: like a standby, a broker without usable settings may wait forever.
  settings: { number: 6, name: 'settings', notDone: 'this broker has no usable shared settings' },
  // No `waitsFor`: a standby may wait forever, and logs its reason itself.
  claim: { number: 6, name: 'claim', notDone: 'this node did not become the broker' },
  storage: {
    number: 6,
    name: 'storage',
    waitsFor: 'waiting for a response from the message storage (storage.type, storage.rules)',
  },
  broker: {
    number: 6,
    name: 'broker',
    waitsFor: 'waiting for the message storage, the metadata, the other brokers or a plug-in',
  },
  retry: { number: 6, name: 'retry', waitsFor: 'waiting for the previous start of the broker to end' },
  ready: {
    number: 7,
    name: 'ready',
    notDone: 'this node did not become ready',
    waitsFor: 'waiting for the metadata to store the addresses of this node',
  },
} as const;

/** The activity during the last step. All components have started by then, so the health report describes the node. */
export const AWAITING_READINESS = `starting ${STEPS.ready.name}`;
