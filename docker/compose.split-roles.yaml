# Three meta-only nodes and three broker-only nodes, which also store the messages.
# Connect to 127.0.0.1:1883, 1893 or 1903. The cluster tolerates the failure of one node of each kind.
#
#   echo "ROBUSTMQ_SECRET=$(openssl rand -hex 32)" > docker/.env
#   docker compose -f docker/compose.split-roles.yaml up

x-node: &node
  image: robustmq
  pull_policy: never # meta1 builds it; parallel builds of one tag can fail
  # A service with its own entrypoint does not inherit the image's command.
  command: [start]
  restart: unless-stopped
  stop_grace_period: 30s
  ulimits:
    nofile: 120000

x-environment: &environment
  ROBUSTMQ_CLUSTER_NAME: robustmq
  ROBUSTMQ_GRPC__BIND: 0.0.0.0:1228
  ROBUSTMQ_GRPC__SECRET: ${ROBUSTMQ_SECRET:?set it to a long random string}
  ROBUSTMQ_META__PEERS__1: meta1:1228
  ROBUSTMQ_META__PEERS__2: meta2:1228
  ROBUSTMQ_META__PEERS__3: meta3:1228

services:
  meta1:
    <<: *node
    build:
      context: ..
      dockerfile: docker/Dockerfile
    entrypoint: [meta-only]
    environment:
      <<: *environment
      ROBUSTMQ_NODE_ID: "1"
      ROBUSTMQ_ADVERTISE_HOST: meta1
    volumes:
      - meta1:/data
  meta2:
    <<: *node
    entrypoint: [meta-only]
    environment:
      <<: *environment
      ROBUSTMQ_NODE_ID: "2"
      ROBUSTMQ_ADVERTISE_HOST: meta2
    volumes:
      - meta2:/data
  meta3:
    <<: *node
    entrypoint: [meta-only]
    environment:
      <<: *environment
      ROBUSTMQ_NODE_ID: "3"
      ROBUSTMQ_ADVERTISE_HOST: meta3
    volumes:
      - meta3:/data
  broker4:
    <<: *node
    entrypoint: [broker-only]
    # Compose stops the brokers first, while the metadata is still available.
    depends_on: [meta1, meta2, meta3]
    environment:
      <<: *environment
      ROBUSTMQ_NODE_ID: "4"
      ROBUSTMQ_ADVERTISE_HOST: broker4
      # In a container, every client is remote. The ports below are published on localhost only.
      ROBUSTMQ_MQTT__AUTH__ANONYMOUS: everywhere
    volumes:
      - broker4:/data
    ports:
      - "127.0.0.1:1883:1883"
      - "127.0.0.1:8083:8083"
  broker5:
    <<: *node
    entrypoint: [broker-only]
    # Compose stops the brokers first, while the metadata is still available.
    depends_on: [meta1, meta2, meta3]
    environment:
      <<: *environment
      ROBUSTMQ_NODE_ID: "5"
      ROBUSTMQ_ADVERTISE_HOST: broker5
      # In a container, every client is remote. The ports below are published on localhost only.
      ROBUSTMQ_MQTT__AUTH__ANONYMOUS: everywhere
    volumes:
      - broker5:/data
    ports:
      - "127.0.0.1:1893:1883"
      - "127.0.0.1:8093:8083"
  broker6:
    <<: *node
    entrypoint: [broker-only]
    # Compose stops the brokers first, while the metadata is still available.
    depends_on: [meta1, meta2, meta3]
    environment:
      <<: *environment
      ROBUSTMQ_NODE_ID: "6"
      ROBUSTMQ_ADVERTISE_HOST: broker6
      # In a container, every client is remote. The ports below are published on localhost only.
      ROBUSTMQ_MQTT__AUTH__ANONYMOUS: everywhere
    volumes:
      - broker6:/data
    ports:
      - "127.0.0.1:1903:1883"
      - "127.0.0.1:8103:8083"

volumes:
  meta1:
  meta2:
  meta3:
  broker4:
  broker5:
  broker6:
