# Builds the image of a node from source. Run this in the repository's root:
#
#   docker build -f docs/deploy/Dockerfile -t holdfast .
#   docker build -f docs/deploy/Dockerfile -t holdfast:minio --target minio .
#
# Mount the files of `holdfast init` and set HOLDFAST_SECRETS_FILE, as compose.yml does, or set HOLDFAST_ROOT_USER and
# HOLDFAST_ROOT_PASSWORD, as docs/minio.md does. Without either a standalone node generates a password: see docs/install.md.

FROM docker.io/library/node:26-bookworm-slim AS nodejs

FROM docker.io/library/rust:1.100-bookworm AS build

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

# xtask/image builds the stages from here on too, with its own `build` and `base`.
FROM base AS files

RUN groupadd --gid 7070 holdfast \
    && useradd --uid 7070 --gid 7070 --home-dir /var/lib/holdfast --shell /usr/sbin/nologin holdfast \
    && install -d -m 0700 -o holdfast -g holdfast /var/lib/holdfast

COPY --from=build /out/holdfast /usr/local/bin/holdfast
COPY LICENSE /usr/share/doc/holdfast/copyright
COPY --from=build /out/THIRD-PARTY-NOTICES /usr/share/doc/holdfast/
# For scripts that call the program `node`. Running it shows that the image has its libraries.
RUN ln -s holdfast /usr/local/bin/node && /usr/local/bin/node --version

# MinIO's and Bitnami's program names, and their users' usual data directories: a new named volume takes its owner from the image.
COPY --chmod=755 docs/deploy/entrypoint.sh /usr/bin/docker-entrypoint.sh
COPY --chmod=755 docs/deploy/mc.sh /usr/bin/mc
COPY --chmod=644 docs/deploy/mc-anonymous.sh /usr/bin/mc-anonymous.sh
RUN for name in /usr/bin/minio /opt/bin/minio /opt/bitnami/scripts/minio/run.sh; do \
        mkdir -p "$(dirname $name)" && ln -s /usr/bin/docker-entrypoint.sh $name; \
    done \
    && install -d -m 0770 -o holdfast -g root /data /data1 /data2 /data3 /data4 /export /minio_data /mnt/data /bitnami/minio/data

# Set the addresses that reach the container from outside with --client-advertise and --peer-advertise.
# mc keeps its aliases in /tmp, because a service's `user` has no home, and the home of `holdfast` is a data directory.
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    MC_CONFIG_DIR=/tmp/.mc \
    HOLDFAST_GENERATE_CREDENTIALS=true \
    HOLDFAST_DATA_DIR=/var/lib/holdfast \
    HOLDFAST_CLIENT_LISTEN=0.0.0.0:7070 \
    HOLDFAST_PEER_LISTEN=0.0.0.0:7071
ENTRYPOINT ["/usr/bin/docker-entrypoint.sh"]

# In place of MinIO's image, which runs as root and so can write to any bind mount.
FROM files AS minio
ENV HOLDFAST_DATA_DIR=/data HOLDFAST_ENDPOINT=http://127.0.0.1:9000
VOLUME /data
EXPOSE 9000
CMD ["minio"]

FROM files AS holdfast
WORKDIR /var/lib/holdfast
VOLUME /var/lib/holdfast
EXPOSE 7070 7071
USER 7070:7070
CMD ["serve"]
