# The Docker Engine of the next Debian, in one folder with its libraries, so that it runs at /run/engine on any Linux.
ARG BASE_IMAGE
FROM ${BASE_IMAGE}
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends docker.io patchelf
WORKDIR /engine
RUN for program in dockerd docker-proxy docker-init containerd containerd-shim-runc-v2 runc; do \
      cp -L "$(command -v $program)" . || exit 1; \
      loader=$(patchelf --print-interpreter $program 2> /dev/null) || continue; \
      cp -L $(ldd $program | grep -o '/[^ ]*') . \
        && patchelf --set-interpreter "/run/engine/${loader##*/}" --force-rpath --set-rpath /run/engine $program || exit 1; \
    done \
 && echo '{"features": {"containerd-snapshotter": true}}' > daemon.json
