# A cluster on one machine: `docker compose -f docs/containers/compose.yaml up --build`.
# Submit values with: seq 1000 | docker compose -f docs/containers/compose.yaml run --rm -T client
name: paxos

configs:
  paxos:
    content: |
      clients   unicast
      proposers unicast 1=proposer-1:6000 2=proposer-2:6000
      acceptors unicast 1=acceptor-1:7000 2=acceptor-2:7000 3=acceptor-3:7000
      learners  unicast
      cluster   example
      data      /data
      key       /etc/paxos-key/paxos.key
      mtu       1300

volumes:
  data-1:
  data-2:
  data-3:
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
  # Builds the image for all services, and creates the key once.
  keygen:
    image: ${PAXOS_IMAGE:-paxos}
    pull_policy: never
    build:
      context: ../..
      dockerfile: docs/containers/Containerfile
      args: {BUILD_IMAGE: null, BASE_IMAGE: null, PROFILE: null} # from the environment
    entrypoint: [sh, -c, "test -e /etc/paxos-key/paxos.key || paxos keygen /etc/paxos-key/paxos.key"]
    volumes: ["key:/etc/paxos-key"]
  acceptor-1:
    <<: *paxos
    command: [acceptor, "1", /etc/paxos.conf]
    volumes: [*key, "data-1:/data"]
    healthcheck:
      <<: *healthcheck
      test: [CMD, paxos, ready, "1", /etc/paxos.conf]
  acceptor-2:
    <<: *paxos
    command: [acceptor, "2", /etc/paxos.conf]
    volumes: [*key, "data-2:/data"]
    healthcheck:
      <<: *healthcheck
      test: [CMD, paxos, ready, "2", /etc/paxos.conf]
  acceptor-3:
    <<: *paxos
    command: [acceptor, "3", /etc/paxos.conf]
    volumes: [*key, "data-3:/data"]
    healthcheck:
      <<: *healthcheck
      test: [CMD, paxos, ready, "3", /etc/paxos.conf]
  proposer-1:
    <<: *paxos
    command: [proposer, "1", /etc/paxos.conf]
  proposer-2:
    <<: *paxos
    command: [proposer, "2", /etc/paxos.conf]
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
