# One node. The ports are published on this machine only.
#
#   docker compose -f docker/compose.yaml up

services:
  robustmq:
    build:
      context: ..
      dockerfile: docker/Dockerfile
    image: robustmq
    environment:
      # In a container, every client is remote. The ports below are published on localhost only.
      ROBUSTMQ_MQTT__AUTH__ANONYMOUS: everywhere
    ports:
      - "127.0.0.1:1883:1883"
      - "127.0.0.1:8083:8083"
    volumes:
      - data:/data
    restart: unless-stopped
    # Longer than shutdown.deadline_ms, so that a graceful shutdown can finish.
    stop_grace_period: 30s
    ulimits:
      nofile: 120000

volumes:
  data:
