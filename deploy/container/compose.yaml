# Three nodes with TLS and access tokens, and a job that forms their cluster. Run ../make-secrets in this directory first.
# They share one machine and fail together with it, so use this only for development and trials.
name: kunci

x-container: &container
  image: kunci:0.5.0
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  user: "65532:${SECRETS_GROUP:?run ../make-secrets first}"

x-node: &node
  <<: *container
  restart: unless-stopped
  stop_grace_period: 15s
  environment:
    KUNCI_TLS_CERT: /run/secrets/node.pem
    KUNCI_TLS_KEY: /run/secrets/node.key
    KUNCI_PEER_CA: /run/secrets/ca.pem
    KUNCI_PEER_CERT: /run/secrets/node.pem
    KUNCI_PEER_KEY: /run/secrets/node.key
    KUNCI_NODE_TOKEN_FILE: /run/secrets/node.token
    # For the image's health check.
    KUNCI_CA_FILE: /run/secrets/ca.pem

x-client: &client
  <<: *container
  healthcheck: { disable: true }
  environment:
    KUNCI_ENDPOINTS: kunci-1:7400,kunci-2:7400,kunci-3:7400
    KUNCI_CA_FILE: /run/secrets/ca.pem
    KUNCI_ACCESS_TOKEN_FILE: /run/secrets/admin.token

services:
  kunci-1:
    <<: *node
    hostname: kunci-1
    ports: ["127.0.0.1:7400:7400"]
    volumes: ["data-1:/var/lib/kunci"]
    secrets:
      - ca.pem
      - node.token
      - { source: kunci-1.pem, target: node.pem }
      - { source: kunci-1.key, target: node.key }

  kunci-2:
    <<: *node
    hostname: kunci-2
    ports: ["127.0.0.1:7410:7400"]
    volumes: ["data-2:/var/lib/kunci"]
    secrets:
      - ca.pem
      - node.token
      - { source: kunci-2.pem, target: node.pem }
      - { source: kunci-2.key, target: node.key }

  kunci-3:
    <<: *node
    hostname: kunci-3
    ports: ["127.0.0.1:7420:7400"]
    volumes: ["data-3:/var/lib/kunci"]
    secrets:
      - ca.pem
      - node.token
      - { source: kunci-3.pem, target: node.pem }
      - { source: kunci-3.key, target: node.key }

  # Runs at each start, and changes nothing if the cluster is already complete.
  form:
    <<: *client
    command:
      - cluster
      - form
      - --access-token-file=/run/secrets/node.token
      - --admin-token-file=/run/secrets/admin.token
      - --retry-timeout=2m
    secrets: [ca.pem, node.token, admin.token]
    depends_on: [kunci-1, kunci-2, kunci-3]

  # Runs any command as `admin`: docker compose run --rm cli cluster status
  cli:
    <<: *client
    profiles: [cli]
    secrets: [ca.pem, admin.token]
    depends_on:
      form: { condition: service_completed_successfully }

volumes:
  data-1:
  data-2:
  data-3:

secrets:
  ca.pem: { file: secrets/ca.pem }
  node.token: { file: secrets/node.token }
  admin.token: { file: secrets/admin.token }
  kunci-1.pem: { file: secrets/kunci-1.pem }
  kunci-1.key: { file: secrets/kunci-1.key }
  kunci-2.pem: { file: secrets/kunci-2.pem }
  kunci-2.key: { file: secrets/kunci-2.key }
  kunci-3.pem: { file: secrets/kunci-3.pem }
  kunci-3.key: { file: secrets/kunci-3.key }
