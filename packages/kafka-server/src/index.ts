export { type KafkaNode, startKafkaNode } from './kafka-node.js';
