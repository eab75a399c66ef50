apiVersion: v2
name: paxos
description: Nodes of a total-order broadcast cluster, with gateways, metrics and a continuous backup
version: 0.11.0
appVersion: 0.11.0
# A pod takes its id from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
