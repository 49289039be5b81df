# Three metadata nodes, three journal nodes, and brokers that store nothing. The cluster tolerates the failure of one
# node of each kind, and refills a node whose volume was removed.
#
#   echo "ROBUSTMQ_SECRET=$(openssl rand -hex 32)" > docker/.env
#   docker compose -f docker/compose.scale-out.yaml up --scale broker=3
#
# Each broker gets a port of 127.0.0.1, from 1883 on. `docker compose ps` shows them.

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
  ROBUSTMQ_JOIN: meta1,meta2,meta3
  ROBUSTMQ_GRPC__SECRET: ${ROBUSTMQ_SECRET:?set it to a long random string}

services:
  meta1:
    <<: *node
    build:
      context: ..
      dockerfile: docker/Dockerfile
    entrypoint: [meta-only]
    environment: *environment
    volumes:
      - meta1-data:/data
  meta2:
    <<: *node
    entrypoint: [meta-only]
    environment: *environment
    volumes:
      - meta2-data:/data
  meta3:
    <<: *node
    entrypoint: [meta-only]
    environment: *environment
    volumes:
      - meta3-data:/data
  journal1:
    <<: *node
    depends_on: [meta1, meta2, meta3]
    environment:
      <<: *environment
      ROBUSTMQ_ROLES: journal
      ROBUSTMQ_ADVERTISE_HOST: journal1
    volumes:
      - journal1-data:/data
  journal2:
    <<: *node
    depends_on: [meta1, meta2, meta3]
    environment:
      <<: *environment
      ROBUSTMQ_ROLES: journal
      ROBUSTMQ_ADVERTISE_HOST: journal2
    volumes:
      - journal2-data:/data
  journal3:
    <<: *node
    depends_on: [meta1, meta2, meta3]
    environment:
      <<: *environment
      ROBUSTMQ_ROLES: journal
      ROBUSTMQ_ADVERTISE_HOST: journal3
    volumes:
      - journal3-data:/data
  broker:
    <<: *node
    entrypoint: [broker-only]
    deploy:
      replicas: 2
    # Compose stops the brokers first, while the other nodes are still available.
    depends_on: [journal1, journal2, journal3]
    environment:
      <<: *environment
      ROBUSTMQ_ROLES: broker
      # In a container, every client is remote. The ports below are published on localhost only.
      ROBUSTMQ_MQTT__AUTH__ANONYMOUS: everywhere
    ports:
      - "127.0.0.1:1883-1892:1883"
      - "127.0.0.1:8083-8092:8083"

volumes:
  meta1-data:
  meta2-data:
  meta3-data:
  journal1-data:
  journal2-data:
  journal3-data:
