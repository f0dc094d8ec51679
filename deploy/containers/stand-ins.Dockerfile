# Stand-ins for the images that the shipped files take from a registry.
ARG BASE

# Its `cargo` compiles nothing, and puts the ready program where a build would. Its `python3` prints the ready notices.
FROM $BASE AS rust
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends binutils 2>&1
COPY flotilla THIRD-PARTY.txt /ready/
RUN printf '#!/bin/sh\ninstall -D /ready/flotilla target/release/flotilla\n' >/usr/local/bin/cargo \
    && printf '#!/bin/sh\ntest -f "$1" && cat /ready/THIRD-PARTY.txt\n' >/usr/local/bin/python3 \
    && chmod +x /usr/local/bin/cargo /usr/local/bin/python3 \
    && ln -s /bin/true /usr/local/bin/apt-get \
    && install -D -m 0644 /dev/null /etc/ssl/certs/ca-certificates.crt

FROM $BASE AS haproxy
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends haproxy 2>&1
USER haproxy
STOPSIGNAL SIGUSR1
CMD ["haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"]
