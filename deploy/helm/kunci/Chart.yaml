apiVersion: v2
name: kunci
description: A distributed lock service, with TLS and access tokens
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.31.0-0"
