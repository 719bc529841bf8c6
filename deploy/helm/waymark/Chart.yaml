apiVersion: v2
name: waymark
description: A replicated log cluster
type: application
version: 0.6.0
appVersion: 0.6.0
# Pods are numbered from 1 and know their number.
kubeVersion: ">=1.28.0-0"
