apiVersion: v2
name: kv
description: A partitioned, linearizable key-value store
version: 0.14.0
appVersion: "0.14.0"
kubeVersion: ">=1.31.0-0" # pod ordinals that start at 1
