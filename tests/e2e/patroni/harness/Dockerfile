# The cluster's image, with behave and the scenarios from the source package of its Patroni.
ARG CLUSTER_IMAGE
FROM ${CLUSTER_IMAGE}
USER root
WORKDIR /behave
# Only the scenarios and their configuration are unpacked, so that the installed Patroni is the one that runs.
RUN sed -i 's/^Types: deb$/Types: deb deb-src/' /etc/apt/sources.list.d/debian.sources \
 && apt-get update \
 && apt-get install -y --no-install-recommends python3-behave \
 && apt-get source --download-only "patroni=$(apt-cache policy patroni | sed -n "s/ *Candidate: //p")" \
 && tar -xf patroni_*.orig.tar.* --strip-components=1 --wildcards '*/features' '*/postgres0.yml' \
 && mv features/environment.py features/patroni_environment.py \
 && rm -rf patroni_* /var/lib/apt/lists/* \
 && chown -R postgres: .
COPY --chmod=644 environment.py step_runner.py features/
COPY --chmod=644 archive.sh coverage.py patched_node.py ./
USER postgres
