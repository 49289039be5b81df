apiVersion: v2
name: robustmq
description: MQTT broker with durable, replicated storage
type: application
version: 0.15.0
appVersion: 0.15.0
kubeVersion: ">=1.25.0-0"
keywords: [mqtt, iot, broker]
