apiVersion: v2
name: oxbow
description: A streaming broker for unchanged Pulsar and Kafka clients
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.27.0-0"
