# One image for nodes and routers: `ringhold node …`, `ringhold router …`, and every other command.
#
#   docker build -f deploy/Dockerfile -t ringhold:local .
#
# builds from the sources on public base images. Without a registry, use a base made of Debian packages and a binary built on
# this machine (Debian 12, or a system whose C library is not newer):
#
#   cargo build --release && deploy/base
#   docker build -f deploy/Dockerfile -t ringhold:local --build-arg BASE=ringhold-base:local --target host .
#
# The root file system may be read-only: only the data folder is written to.
#
# The API listens on all addresses and is open to everyone until CACHE_AUTH_ENABLED and CACHE_API_KEY are set.
# A router serves Redis clients, too, with `-e RINGHOLD_REDIS_PORT=6379 -p 6379:6379`.

ARG BASE=debian:12-slim
ARG BUILDER=rust:1-slim-bookworm

FROM ${BASE} AS runtime
COPY --chown=10001:10001 deploy/data /var/lib/ringhold
COPY LICENSE deploy/THIRD-PARTY-NOTICES /usr/share/doc/ringhold/
# IPv6 and IPv4, or IPv4 alone where there is no IPv6.
ENV HOST=:: \
    RINGHOLD_LISTEN=[::]:7400 \
    RINGHOLD_ADVERTISE={hostname}:7400 \
    RINGHOLD_HEALTH_LISTEN=[::]:7480 \
    RINGHOLD_DATA=/var/lib/ringhold
USER 10001:10001
WORKDIR /var/lib/ringhold
VOLUME /var/lib/ringhold
EXPOSE 7400 7480 8000
# Asks the node or the router, whichever runs in the container.
HEALTHCHECK --interval=2s --timeout=3s --start-period=60s --retries=5 CMD ["ringhold", "health", "--timeout", "2"]
# A stopping node hands over its data first: use `docker stop --time 70`.
STOPSIGNAL SIGTERM
ENTRYPOINT ["ringhold"]
CMD ["--help"]

FROM runtime AS host
ARG BINARY=target/release/ringhold
COPY ${BINARY} /usr/local/bin/ringhold

# The same with authorities for backends and collectors over TLS: what `deploy/package --image` makes.
FROM host AS packaged
COPY ca-certificates.crt /etc/ssl/certs/ca-certificates.crt

FROM ${BUILDER} AS build
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates g++ gcc libc6-dev
WORKDIR /src
COPY . .
# What `ringhold --version` says, such as 0.4.0+3f2a1bc4d.
ARG RINGHOLD_VERSION
RUN cargo build --profile dist --locked && cp target/dist/ringhold /ringhold

FROM runtime AS image
# For backends and collectors over TLS.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /ringhold /usr/local/bin/ringhold
