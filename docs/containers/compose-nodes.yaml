# Three nodes and a gateway on one machine. docs/containers/README.md has the commands.
name: paxos-nodes

configs:
  paxos:
    content: |
      clients   unicast
      proposers unicast 1=node-1:7001 2=node-2:7001 3=node-3:7001
      acceptors unicast 1=node-1:7000 2=node-2:7000 3=node-3:7000
      learners  unicast
      cluster   example
      #founders 1,2,3
      data      /data
      key       /etc/paxos-key/paxos.key
      mtu       1300
      heartbeat 100ms
      suspect   500ms

volumes:
  data-1:
  data-2:
  data-3:
  data-4:
  values:
  key:

x-paxos: &paxos
  image: ${PAXOS_IMAGE:-paxos}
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
  start_period: 30s
  interval: 5s
  timeout: 8s

services:
  # Builds the image for all services, and creates the key and the gateway's tokens once.
  keygen:
    image: ${PAXOS_IMAGE:-paxos}
    pull_policy: never
    build:
      context: ../..
      dockerfile: docs/containers/Containerfile
      args: {BUILD_IMAGE: null, BASE_IMAGE: null, PROFILE: null} # from the environment
    working_dir: /etc/paxos-key
    entrypoint:
      - sh
      - -ec
      - |
        umask 077
        test -e paxos.key || paxos keygen paxos.key
        test -s tokens || printf 'read %s\nwrite %s\n' $$(od -An -N32 -w16 -tx1 /dev/urandom | tr -d ' ') >tokens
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
  # Disable the profile once the node is a member, or `up` and `down` would leave it out.
  node-4:
    <<: *paxos
    command: [node, "4", --join, "node-1,node-2,node-3", --key, /etc/paxos-key/paxos.key, --data, /data]
    volumes: [*key, "data-4:/data"]
    profiles: [grown]
    healthcheck:
      <<: *healthcheck
      test: [CMD, paxos, ready, "4", /data/cluster.conf]
  # A published port does not reach the container's loopback, and other addresses need tokens.
  gateway:
    <<: *paxos
    command: [gateway, /etc/paxos.conf, --http, "0.0.0.0:7080", --tokens, /etc/paxos-key/tokens]
    ports: ["127.0.0.1:${PAXOS_PORT:-7080}:7080"]
    healthcheck:
      <<: *healthcheck
      test:
        - CMD
        - bash
        - -c
        - exec 3<>/dev/tcp/127.0.0.1/7080 && printf 'GET /v1/ready HTTP/1.0\r\n\r\n' >&3 && head -n 1 <&3 | grep ' 200 '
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
