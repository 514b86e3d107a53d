# Builds Lockstep from source on any host. In the root of the repository:
#
#     docker build --file deploy/image/Dockerfile --tag lockstep .
#
# On Debian, `./dev package image` makes an image without a container engine. Keep the settings below equal to those in
# make.py: the Helm chart takes either image. `./dev bare dockerfile` tests these steps.

FROM debian:13-slim AS build
WORKDIR /src
COPY dev .python-version ./
COPY scripts scripts
COPY cmake cmake
RUN ./dev deps build raft sync package
COPY . .
RUN ./dev package deb && cp build/package/lockstep_*.deb /lockstep.deb \
    && cp build/package/lockstep-sync_*.deb /lockstep-sync.deb

FROM debian:13-slim
COPY --from=build /lockstep.deb /lockstep-sync.deb /tmp/
RUN groupadd --gid 7379 lockstep \
    && useradd --uid 7379 --gid 7379 --home-dir /data --shell /usr/sbin/nologin lockstep \
    && install -d -o lockstep -g lockstep -m 700 /data \
    && apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends /tmp/lockstep*.deb \
    && rm -rf /tmp/lockstep*.deb /var/lib/apt/lists/*
COPY deploy/image/lockstep-start deploy/image/lockstep-alive /usr/bin/
RUN chmod 755 /usr/bin/lockstep-start /usr/bin/lockstep-alive

USER 7379:7379
ENV LOCKSTEPD_DIR=/data LOCKSTEPD_BIND=0.0.0.0 LOCKSTEPD_HEALTH_PORT=8379 LOCKSTEPD_HEALTH_TLS=no
WORKDIR /data
VOLUME /data
EXPOSE 7379 8379 17379
HEALTHCHECK --interval=10s --timeout=5s --retries=3 CMD ["lockstep-alive"]
ENTRYPOINT ["lockstep-start"]
