# The image of a node, from a binary that was built before, on a Debian that is no newer than this one:
#
#   cargo xtask page && cargo build --release -p node
#   docker build -f docs/deploy/Dockerfile -t holdfast .
#
# Mount the files of `node init` and set HOLDFAST_SECRETS_FILE, as compose.yml does. Without it there is no authentication.

FROM docker.io/library/debian:bookworm-slim

# Root certificates, for requests to token issuers and the ACME directory.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates && rm -rf /var/lib/apt/lists/*

RUN useradd --system --uid 7070 --home-dir /var/lib/holdfast --shell /usr/sbin/nologin holdfast \
    && install -d -m 0700 -o holdfast -g holdfast /var/lib/holdfast

ARG BINARY=target/release/node
COPY ${BINARY} /usr/local/bin/node

# From outside the container it is reached under other addresses: --client-advertise and --peer-advertise say which.
ENV HOLDFAST_DATA_DIR=/var/lib/holdfast \
    HOLDFAST_CLIENT_LISTEN=0.0.0.0:7070 \
    HOLDFAST_PEER_LISTEN=0.0.0.0:7071
VOLUME /var/lib/holdfast
EXPOSE 7070 7071
USER holdfast
ENTRYPOINT ["/usr/local/bin/node"]
CMD ["serve"]
