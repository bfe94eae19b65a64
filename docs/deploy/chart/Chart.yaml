apiVersion: v2
name: holdfast
description: The Holdfast object store, from one pod to a cluster with its own etcd
version: 0.4.0
# For the preStop sleep.
kubeVersion: ">=1.30.0-0"
