apiVersion: v2
name: ringhold
description: A distributed cache with a REST API and the Redis protocol that survives losing a machine
type: application
version: 0.7.0
appVersion: "0.7.0"
kubeVersion: ">=1.27.0-0"
