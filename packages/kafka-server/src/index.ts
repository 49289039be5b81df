export { type ClusterView, partitionOf, singleNodeView } from './api/cluster-view.js';
export { type ApiHandler, handlerOf } from './api/handler.js';
export { type KafkaServer, startKafkaServer } from './kafka-server.js';
