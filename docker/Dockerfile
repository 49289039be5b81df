# syntax=docker/dockerfile:1
# Builds the Debian package, and installs it on a minimal Debian.
#
#   docker build -f docker/Dockerfile -t robustmq .
#
# With `--build-context package=dist`, it installs the package that `npm run release` has built instead.

FROM node:24-bookworm-slim AS node

FROM node AS build
WORKDIR /src
COPY . .
RUN npm run package -- --deb --compression none

FROM scratch AS package
COPY --from=build /src/dist/*.deb /

FROM debian:12-slim
LABEL org.opencontainers.image.title="RobustMQ" \
      org.opencontainers.image.licenses="Apache-2.0"
# Volumes belong to uid 1000, so the user is created before the package would choose another id.
# `node` is an alias for it, which derived images use.
RUN groupadd --gid 1000 robustmq \
 && groupadd --gid 1000 --non-unique node \
 && useradd --uid 1000 --gid 1000 --home-dir /home/node --create-home robustmq \
 && useradd --uid 1000 --gid 1000 --home-dir /home/node --non-unique node \
 && install --directory --owner=1000 --group=1000 /data /backup
RUN --mount=type=bind,from=package,target=/package \
    dpkg --install /package/robustmq_*_"$(dpkg --print-architecture)".deb \
 && rm /etc/robustmq/robust-server.toml /etc/robustmq/grpc.secret
# Derived images add libraries with `npm install --prefix /opt`. These take precedence over the package's own.
COPY --from=node /usr/local/lib/node_modules/npm /usr/local/lib/node_modules/npm
RUN ln -s /usr/lib/robustmq/bin/* /usr/lib/robustmq/lib/node /usr/local/bin/ \
 && ln -s ../lib/node_modules/npm/bin/npm-cli.js /usr/local/bin/npm \
 && ln -s ../lib/node_modules/npm/bin/npx-cli.js /usr/local/bin/npx \
 && ln -s /usr/lib/robustmq /opt/robustmq \
 && ln -s /opt/node_modules /usr/lib/robustmq/lib/node_modules
USER 1000:1000
WORKDIR /data
VOLUME /data
ENV ROBUSTMQ_DATA_PATH=/data
# MQTT, and MQTT over WebSocket. HTTP and gRPC are reachable once http.bind and grpc.bind are set to 0.0.0.0,
# and Kafka once kafka.bind and kafka.advertise are set.
EXPOSE 1883 8083 8080 1228 9092
# `status` finds the server at any http.bind, and also succeeds on a standby. The start period is long because Swarm
# kills an unhealthy container, and recovering a large log takes time.
HEALTHCHECK --interval=30s --timeout=10s --start-period=30m CMD ["robust-server", "status"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["robust-server"]
CMD ["start"]
