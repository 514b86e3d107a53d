apiVersion: v2
name: lockstep
description: A strongly consistent, active-active cache cluster that speaks the Redis protocol
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.25.0-0"
