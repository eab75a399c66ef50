# Three nodes on one machine: `docker compose -f docs/containers/compose-nodes.yaml up --build`.
# Submit values with: seq 1000 | docker compose -f docs/containers/compose-nodes.yaml run --rm -T client
name: paxos-nodes

configs:
  paxos:
    content: |
      clients   unicast
      proposers unicast 1=node-1:7001 2=node-2:7001 3=node-3:7001
      acceptors unicast 1=node-1:7000 2=node-2:7000 3=node-3:7000
      learners  unicast
      cluster   example
      data      /data
      key       /etc/paxos-key/paxos.key
      mtu       1300
      heartbeat 100ms
      suspect   500ms

volumes:
  data-1:
  data-2:
  data-3:
  values:
  key:

x-paxos: &paxos
  image: paxos
  pull_policy: never
  depends_on:
    keygen: {condition: service_completed_successfully}
  configs:
    - source: paxos
      target: /etc/paxos.conf
  volumes: [&key "key:/etc/paxos-key:ro"]
  cap_drop: [ALL]
  restart: unless-stopped

x-healthcheck: &healthcheck
  interval: 10s
  timeout: 8s

services:
  # Builds the image for all services, and creates the key once.
  keygen:
    image: paxos
    pull_policy: build
    build:
      context: ../..
      dockerfile: docs/containers/Containerfile
    entrypoint: [sh, -c, "test -e /etc/paxos-key/paxos.key || paxos keygen /etc/paxos-key/paxos.key"]
    volumes: ["key:/etc/paxos-key"]
  node-1:
    <<: *paxos
    command: [node, "1", /etc/paxos.conf]
    volumes: [*key, "data-1:/data"]
    healthcheck:
      <<: *healthcheck
      test: [CMD, paxos, ready, "1", /etc/paxos.conf]
  node-2:
    <<: *paxos
    command: [node, "2", /etc/paxos.conf]
    volumes: [*key, "data-2:/data"]
    healthcheck:
      <<: *healthcheck
      test: [CMD, paxos, ready, "2", /etc/paxos.conf]
  node-3:
    <<: *paxos
    command: [node, "3", /etc/paxos.conf]
    volumes: [*key, "data-3:/data"]
    healthcheck:
      <<: *healthcheck
      test: [CMD, paxos, ready, "3", /etc/paxos.conf]
  learner:
    <<: *paxos
    command: [learner, "1", /etc/paxos.conf, --output, /data/values]
    volumes: [*key, "values:/data"]
  client:
    <<: *paxos
    command: [client, "1", /etc/paxos.conf]
    restart: "no"
    stdin_open: true
    profiles: [client]
