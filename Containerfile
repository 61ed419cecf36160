# Quorate in place of the official consul image; docs/operating/installing.md says how to use it.
#
#   docker build -f Containerfile --build-arg QUORATE_REVISION=$(git rev-parse --short=8 HEAD) -t quorate .

ARG RUST=docker.io/library/rust:1.100-slim-bookworm
ARG BASE=docker.io/library/debian:bookworm-slim

FROM ${RUST} AS build
WORKDIR /source
COPY . .
# The build can't ask git, whose files are not copied.
ARG QUORATE_REVISION
RUN cargo build --release --locked --package quorate

FROM ${BASE}
# Health checks and scripts that were written for the official image use curl, wget and jq. The entrypoint uses dumb-init.
RUN { command -v curl && command -v wget && command -v jq && command -v dumb-init; } || { \
    apt-get update && apt-get install -y --no-install-recommends ca-certificates curl wget jq dumb-init && \
    rm -rf /var/lib/apt/lists/*; }
COPY --from=build /source/target/release/quorate /usr/bin/quorate
COPY packaging/container-entrypoint /usr/bin/docker-entrypoint.sh
# The official image's user and group have these numbers, so volumes can be shared with it.
RUN ln -s quorate /usr/bin/consul && mkdir -p /consul/data /consul/config && chown -R 100:1000 /consul
USER 100:1000
VOLUME /consul/data
EXPOSE 8500 8600 8600/udp
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["agent", "-dev", "-client", "0.0.0.0"]
