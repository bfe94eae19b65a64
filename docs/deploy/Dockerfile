# Builds the image of a node from source. Run this in the repository's root:
#
#   docker build -f docs/deploy/Dockerfile -t holdfast .
#
# Mount the files of `holdfast init` and set HOLDFAST_SECRETS_FILE, as compose.yml does, or set HOLDFAST_ROOT_USER and
# HOLDFAST_ROOT_PASSWORD, as docs/minio.md does. Without either a standalone node generates a password: see docs/install.md.

FROM docker.io/library/node:22-bookworm-slim AS nodejs

FROM docker.io/library/rust:1.95-bookworm AS build

# Node.js builds the console, which the binary embeds.
COPY --from=nodejs /usr/local /opt/nodejs
ENV PATH=/opt/nodejs/bin:$PATH
RUN rustup target add wasm32-unknown-unknown

WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,target=/src/target,sharing=locked \
    cargo xtask build && install -D --strip target/release/node /out/holdfast \
    && node client-wasm/server/notices.mjs /out/THIRD-PARTY-NOTICES

FROM docker.io/library/debian:bookworm-slim AS base

# Root certificates, for requests to token issuers and the ACME directory, curl for health checks, and etcd for run-etcd.
ARG PACKAGES="ca-certificates curl etcd-server"
RUN apt-get update && apt-get install -y --no-install-recommends $PACKAGES && rm -rf /var/lib/apt/lists/*

# xtask/image builds this stage too, with its own `build` and `base`.
FROM base

RUN groupadd --gid 7070 holdfast \
    && useradd --uid 7070 --gid 7070 --home-dir /var/lib/holdfast --shell /usr/sbin/nologin holdfast \
    && install -d -m 0700 -o holdfast -g holdfast /var/lib/holdfast

COPY --from=build /out/holdfast /usr/local/bin/holdfast
COPY LICENSE /usr/share/doc/holdfast/copyright
COPY --from=build /out/THIRD-PARTY-NOTICES /usr/share/doc/holdfast/
# For scripts that call the program `node`. Running it shows that the image has its libraries.
RUN ln -s holdfast /usr/local/bin/node && /usr/local/bin/node --version

# Set the addresses that reach the container from outside with --client-advertise and --peer-advertise.
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    HOLDFAST_GENERATE_CREDENTIALS=true \
    HOLDFAST_DATA_DIR=/var/lib/holdfast \
    HOLDFAST_CLIENT_LISTEN=0.0.0.0:7070 \
    HOLDFAST_PEER_LISTEN=0.0.0.0:7071
WORKDIR /var/lib/holdfast
VOLUME /var/lib/holdfast
EXPOSE 7070 7071
USER 7070:7070
ENTRYPOINT ["/usr/local/bin/holdfast"]
CMD ["serve"]
