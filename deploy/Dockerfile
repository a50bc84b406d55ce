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
# `--build-arg PROFILE=release` or `PROFILE=dev` chooses a Cargo profile that builds sooner than `dist`.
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

# Without BuildKit, Docker runs every stage above the target. So `host` and `packaged` must come before the builder, which needs a
# registry, and must pass when their files are missing. Placeholders, which cannot be executed, stand in for those files. Only BuildKit
# sets BUILDPLATFORM; that moves the placeholders aside, so that a missing file fails its build.
FROM scratch AS given
ARG BUILDPLATFORM
COPY deploy/data/README /given/${BUILDPLATFORM}/target/release/ringhold
COPY deploy/data/README /given/${BUILDPLATFORM}/ca-certificates.crt
COPY . /given

FROM runtime AS host
ARG BINARY=target/release/ringhold
COPY --from=given /given/${BINARY} /usr/local/bin/ringhold

# The same with authorities for backends and collectors over TLS: what `deploy/package --image` makes.
FROM host AS packaged
COPY --from=given /given/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt

FROM ${BUILDER} AS toolchain
RUN if ! command -v g++ || [ ! -s /etc/ssl/certs/ca-certificates.crt ]; then \
      apt-get update && apt-get install -y --no-install-recommends ca-certificates g++ gcc libc6-dev; \
    fi
ENV CARGO_TARGET_DIR=/target CARGO_INCREMENTAL=0
WORKDIR /src

# The workspace's manifests, with a stub for each of its targets. Editing a source file does not change the result.
FROM toolchain AS skeleton
COPY . .
RUN cargo metadata --no-deps --format-version 1 >/metadata && mkdir /skeleton && \
    echo '#![allow(warnings)] fn main() {}' >/stub && \
    paths() { grep -o "\"$1\":\"[^\"]*" /metadata | cut -d '"' -f 4; } && \
    cp -r --parents /src/.cargo /src/Cargo.lock $(paths manifest_path) /skeleton && \
    paths src_path | xargs -I {} install -D -m 644 /stub /skeleton{}

# Cargo compares modification times, and would take the compiled stubs for newer than the sources. So nothing of them stays in this layer.
FROM toolchain AS dependencies
COPY --from=skeleton /skeleton/src .
ARG PROFILE=dist
RUN cargo build --profile "$PROFILE" --locked --bin ringhold && \
    cargo clean --profile "$PROFILE" --locked --workspace && find . -mindepth 1 -delete

FROM dependencies AS build
COPY . .
ARG PROFILE=dist
# What `ringhold --version` says, such as 0.7.0+3f2a1bc4d.
ARG RINGHOLD_VERSION
RUN cargo build --profile "$PROFILE" --locked --bin ringhold && cp /target/*/ringhold /ringhold

FROM runtime AS image
# For backends and collectors over TLS.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /ringhold /usr/local/bin/ringhold
