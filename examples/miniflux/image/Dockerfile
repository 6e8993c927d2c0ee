FROM debian:trixie-slim
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends dbconfig-no-thanks miniflux ca-certificates \
 && rm -rf /var/lib/apt/lists/*
USER nobody
CMD ["miniflux"]
