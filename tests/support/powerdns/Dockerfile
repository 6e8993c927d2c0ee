FROM debian:trixie-slim
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends pdns-backend-pgsql postgresql-client \
 && rm -rf /var/lib/apt/lists/*
