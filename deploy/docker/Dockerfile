# syntax=docker/dockerfile:1
# docker build -f deploy/docker/Dockerfile -t flotilla:latest .
FROM rust:1.100-bookworm AS build
WORKDIR /src
# hadolint ignore=DL3008
RUN apt-get update && apt-get install -y --no-install-recommends cmake python3 && rm -rf /var/lib/apt/lists/*
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/src/target \
    cargo build --release --locked -p flotilla && deploy/strip.sh target/release/flotilla /out/flotilla /out/flotilla.debug \
    && python3 deploy/release/notices.py > /out/THIRD-PARTY.txt

FROM debian:bookworm-slim
# hadolint ignore=DL3008
RUN apt-get update && apt-get install -y --no-install-recommends tini && rm -rf /var/lib/apt/lists/*
RUN useradd --system --uid 10022 --home-dir /var/lib/flotilla --shell /usr/sbin/nologin flotilla \
    && install -d -o flotilla -g flotilla -m 0700 /var/lib/flotilla \
    && install -d -o flotilla -g flotilla -m 0750 /srv/flotilla /join
COPY --from=build /out/flotilla /usr/bin/flotilla
COPY --from=build /src/LICENSE /out/THIRD-PARTY.txt /usr/share/doc/flotilla/
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY deploy/docker/entrypoint.sh /usr/bin/flotilla-entrypoint
COPY deploy/docker/flotilla.toml /etc/flotilla/flotilla.toml
ENV FLOTILLA_SHARED=/srv/flotilla
USER 10022:10022
VOLUME ["/var/lib/flotilla", "/srv/flotilla"]
# SFTP, administration, health for balancers, peers
EXPOSE 2022 8080 8081 8082
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/bin/flotilla-entrypoint"]
CMD ["serve"]
