# syntax=docker/dockerfile:1
# The image of relays and of the operator: one binary on a small Debian, as a user without rights.
#
#   docker build -t queuebox .
#
# BUILD_BASE and RUN_BASE may be replaced, for instance by mirrors. RUN_BASE has to be a Debian of the same release as
# BUILD_BASE (glibc, OpenSSL 3), and WITH_PACKAGES=no leaves it as it is, for a base that has the libraries already.
ARG BUILD_BASE=rust:1.100-bookworm
ARG RUN_BASE=debian:bookworm-slim

FROM ${BUILD_BASE} AS build
RUN apt-get update \
    && apt-get install -y --no-install-recommends build-essential cmake pkg-config libssl-dev zlib1g-dev \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
# Without the starter of servers for `queuebox bench`: in a container they are named.
# Packed relocations save a worker 2.5 MB of memory. They need glibc 2.36, which only the image is sure to have.
# All builds share the caches, and Cargo takes a file that is older than the last build for unchanged. So the sources get
# the current time, and the locks keep other builds out from then until the program is copied. Dependencies stay cached.
RUN --mount=type=cache,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,target=/src/target,sharing=locked \
    find . -path ./target -prune -o -type f -exec touch {} + \
    && cargo rustc --locked --release -p queuebox --bin queuebox --no-default-features --features aws,gcp \
        -- -C link-arg=-Wl,-z,pack-relative-relocs \
    && install -D -m755 target/release/queuebox /out/queuebox

FROM ${RUN_BASE}
ARG WITH_PACKAGES=yes
# The Kafka client links the system's OpenSSL and zlib; everything else is inside the binary. The certificates are those
# that a destination is checked against when its manifest names no authority.
RUN if [ "$WITH_PACKAGES" = yes ]; then \
        apt-get update \
        && apt-get install -y --no-install-recommends ca-certificates libssl3 zlib1g \
        && rm -rf /var/lib/apt/lists/*; \
    fi
COPY --from=build /out/queuebox /usr/local/bin/queuebox
COPY LICENSE /usr/share/doc/queuebox/LICENSE
COPY THIRD-PARTY-NOTICES /usr/share/doc/queuebox/THIRD-PARTY-NOTICES
# A library that is missing shows here and not in a cluster.
RUN ! ldd /usr/local/bin/queuebox | grep "not found"
# A container is reached from outside, unlike a local run. This is every address, IPv4 and IPv6.
ENV QUEUEBOX_ADDRESS=::
# Some runtimes leave no other sign of a container.
ENV container=oci
USER 65532:65532
WORKDIR /var/lib/queuebox
EXPOSE 8080 9090
ENTRYPOINT ["/usr/local/bin/queuebox"]
CMD ["--help"]
