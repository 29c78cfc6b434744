apiVersion: v2
name: parley
description: A coordination service with a replicated key-value store, locks, elections, queues and tasks
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.25.0-0"
