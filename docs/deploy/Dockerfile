# Builds the image of a node from source. Run this in the repository's root:
#
#   docker build -f docs/deploy/Dockerfile -t holdfast .
#
# Mount the files of `holdfast init` and set HOLDFAST_SECRETS_FILE, as compose.yml does, or set HOLDFAST_ROOT_USER and
# HOLDFAST_ROOT_PASSWORD, as docs/minio.md does. Without either there is no authentication.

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
    cargo xtask build && install --strip target/release/node /usr/local/bin/holdfast \
    && node client-wasm/server/notices.mjs /THIRD-PARTY-NOTICES

FROM docker.io/library/debian:bookworm-slim

# Root certificates, for requests to token issuers and the ACME directory, and curl for health checks.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates curl && rm -rf /var/lib/apt/lists/*

RUN useradd --system --uid 7070 --home-dir /var/lib/holdfast --shell /usr/sbin/nologin holdfast \
    && install -d -m 0700 -o holdfast -g holdfast /var/lib/holdfast

COPY --from=build /usr/local/bin/holdfast /usr/local/bin/holdfast
COPY LICENSE /usr/share/doc/holdfast/copyright
COPY --from=build /THIRD-PARTY-NOTICES /usr/share/doc/holdfast/
# For scripts that call the program `node`.
RUN ln -s holdfast /usr/local/bin/node

# Set the addresses that reach the container from outside with --client-advertise and --peer-advertise.
ENV HOLDFAST_DATA_DIR=/var/lib/holdfast \
    HOLDFAST_CLIENT_LISTEN=0.0.0.0:7070 \
    HOLDFAST_PEER_LISTEN=0.0.0.0:7071
VOLUME /var/lib/holdfast
EXPOSE 7070 7071
USER holdfast
ENTRYPOINT ["/usr/local/bin/holdfast"]
CMD ["serve"]
