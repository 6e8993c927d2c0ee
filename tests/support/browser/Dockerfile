FROM debian:trixie-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends chromium-headless-shell fonts-inter fonts-dejavu-mono \
 && rm -rf /var/lib/apt/lists/*
