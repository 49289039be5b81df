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
      # For the dashboard, uncomment these two lines and port 8080.
      # ROBUSTMQ_HTTP__BIND: 0.0.0.0:8080
      # ROBUSTMQ_HTTP__LOGIN: everywhere
      # For Kafka consumers, uncomment these two lines and port 9092.
      # ROBUSTMQ_KAFKA__BIND: 0.0.0.0:9092
      # ROBUSTMQ_KAFKA__ADVERTISE: 127.0.0.1:9092
    ports:
      - "127.0.0.1:1883:1883"
      - "127.0.0.1:8083:8083"
      # - "127.0.0.1:8080:8080"
      # - "127.0.0.1:9092:9092"
    volumes:
      - data:/data
    restart: unless-stopped
    # Longer than shutdown.deadline, so that a graceful shutdown can finish.
    stop_grace_period: 30s
    ulimits:
      nofile: 120000

volumes:
  data:
