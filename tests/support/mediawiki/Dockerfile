FROM debian:trixie-slim
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends php-cli php-pgsql mediawiki \
 && rm -rf /var/lib/apt/lists/*
