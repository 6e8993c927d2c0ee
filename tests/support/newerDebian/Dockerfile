# Where PostgreSQL's own repository can't be reached: the next Debian, which has its newest version. An index may be past its date.
FROM debian:trixie-slim
RUN sed -i s/trixie/forky/ /etc/apt/sources.list.d/debian.sources \
 && printf 'Acquire::Check-Valid-Until "false";\nAcquire::Check-Date "false";\n' > /etc/apt/apt.conf.d/past-its-date \
 && apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get dist-upgrade -y \
 && rm -rf /var/lib/apt/lists/*
# Users get the Patroni of Debian 13 with PostgreSQL 18. All other packages have a newer version in the next release.
RUN sed -i '0,/^Suites: forky/s//Suites: forky trixie/' /etc/apt/sources.list.d/debian.sources
# A version that is newer still waits in Debian's suite for experiments.
ARG EXPERIMENTAL
RUN [ -z "$EXPERIMENTAL" ] || { \
      sed -i '0,/^Suites: forky/s//Suites: experimental forky/' /etc/apt/sources.list.d/debian.sources; \
      printf 'Package: src:postgresql-%s postgresql-%s-*\nPin: release a=experimental\nPin-Priority: 600\n' "$EXPERIMENTAL" "$EXPERIMENTAL" \
        > /etc/apt/preferences.d/experimental; }
