# The image of every container of a cluster: PostgreSQL with Patroni (node), etcd with the sentinel (arbiter), HAProxy (proxy),
# pgBackRest (backup), PgBouncer (pool), and the webhook notifier (notify).
ARG BASE_IMAGE=debian:trixie-slim
FROM ${BASE_IMAGE}

ARG POSTGRES_VERSION=17
ENV LANG=C.UTF-8 \
    PGHOST=/run/postgresql \
    PATRONICTL_CONFIG_FILE=/run/postgresql/patroni \
    PGBACKREST_CONFIG_PATH=/run/postgresql/pgbackrest \
    PATH=/usr/lib/postgresql/${POSTGRES_VERSION}/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin

# The time of the last package update. `npm run update` sets it, which invalidates the build cache from here on.
ARG UPDATED

# Debian has one PostgreSQL version; the others come from PGDG. pgBackRest comes from there only for versions that are newer
# than Debian's package of it. PGDG's other packages rank below Debian's. Some default extensions may have no package for a new version yet.
# The second dist-upgrade is for pinned packages that are already installed. Until its release, a version's libpq5 is in a component of its own.
# Patroni is pinned to one upstream release, in its newest package revision. PGDG's archive keeps every release.
# Since PostgreSQL 18, JIT compilation is a separate package.
# A fixed uid, so that volumes keep their owner when the image is rebuilt. Debian's default cluster is not created.
# tzdata-legacy: clients still send names such as US/Eastern. en_US.UTF-8: dumps made with the official image name it.
RUN groupadd --system --gid 999 postgres \
 && useradd --system --uid 999 --gid postgres --home-dir /var/lib/postgresql --shell /bin/bash postgres \
 && apt-get update \
 && export DEBIAN_FRONTEND=noninteractive \
 && apt-get dist-upgrade -y \
 && apt-get install -y --no-install-recommends postgresql-common ca-certificates locales tzdata-legacy \
 && localedef -i en_US -f UTF-8 en_US.UTF-8 \
 && sed -i "s/^#\?create_main_cluster.*/create_main_cluster = false/" /etc/postgresql-common/createcluster.conf \
 && release=$(. /etc/os-release && echo "$VERSION_CODENAME-pgdg") \
 && patroni=$([ "$POSTGRES_VERSION" -le 18 ] && echo 4.0.7 || echo 4.1.5) \
 && echo "$patroni" > /usr/local/share/patroni-version \
 && printf "Package: %s\nPin: %s\nPin-Priority: %s\n\n" patroni "version $patroni-*" 1001 "*" "origin apt-archive.postgresql.org" -1 \
      > /etc/apt/preferences.d/patroni \
 && if ! apt-cache show "postgresql-${POSTGRES_VERSION}" > /dev/null 2>&1; then \
      tools=$([ "$POSTGRES_VERSION" -le 18 ] || echo pgbackrest postgresql-common postgresql-client-common); \
      printf "Package: %s\nPin: release n=$release\nPin-Priority: %s\n\n" \
        "*" 100 "postgresql-${POSTGRES_VERSION}* postgresql-client-${POSTGRES_VERSION} libpq5 $tools" 600 \
        > /etc/apt/preferences.d/pgdg; \
      /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y ${tools:+-c "$POSTGRES_VERSION"}; \
      apt-get dist-upgrade -y --no-install-recommends; \
    fi \
 && if ! apt-cache show patroni | grep -q "^Version: $patroni-"; then \
      echo "deb [signed-by=/usr/share/postgresql-common/pgdg/apt.postgresql.org.gpg]" \
        "https://apt-archive.postgresql.org/pub/repos/apt $release-archive main" > /etc/apt/sources.list.d/pgdg-archive.list; \
      apt-get update; \
    fi \
 && apt-get install -y --no-install-recommends \
      "postgresql-${POSTGRES_VERSION}" "patroni=$patroni-*" python3-etcd etcd-server etcd-client haproxy pgbackrest pgbouncer zstd curl socat \
 && apt-cache pkgnames "postgresql-${POSTGRES_VERSION}-" | grep -Ex '[a-z]+-[0-9]+-(cron|jit|partman|pgaudit|pgvector|repack|wal2json)' \
    | xargs apt-get install -y --no-install-recommends \
 && rm -f /etc/apt/sources.list.d/pgdg-archive.list \
 && rm -rf /var/lib/apt/lists/* /var/lib/postgresql/* /var/lib/etcd /var/cache/apt/* /var/log/apt /var/log/dpkg.log \
 && install -d -o postgres -g postgres -m 0700 \
      /var/lib/postgresql /var/lib/etcd /var/lib/pgbackrest /etc/postgres-cluster /etc/postgres-cluster/secrets \
      /run/postgres-cluster /run/postgresql /usr/local/share/trial \
 && for program in arbiter backup clone node notify pool reconnect seed survey; do \
      ln -s "../lib/postgres-cluster/$program.py" "/usr/local/bin/$program"; \
    done

# Extensions that a stack declares, and that the image lacks. Debian names their packages after them, with or without a version.
# PGDG builds some, such as PostGIS, against its own newer libraries. Only without strict pinning does apt take those in place of Debian's.
ARG EXTENSIONS
RUN if [ -n "$EXTENSIONS" ]; then \
      apt-get update; \
      solver=$([ ! -e /etc/apt/preferences.d/pgdg ] || echo --solver 3.0 --no-strict-pinning); \
      for extension in $EXTENSIONS; do \
        name=$(echo "${extension#pg_}" | tr _ -); \
        package=$(apt-cache search --names-only "^postgresql-$POSTGRES_VERSION-(pg-?)?$name(-[0-9.]+)?\$" | sort -V | tail -1 | cut -d " " -f 1); \
        [ -n "$package" ] || { echo "Debian has no extension $extension for PostgreSQL $POSTGRES_VERSION."; exit 1; }; \
        apt-get install -y --no-install-recommends $solver "$package" || exit 1; \
      done; \
      rm -rf /var/lib/apt/lists/* /var/cache/apt/*; \
    fi

# Set for a stack with `serverCertificate`. Other stacks neither download a compiler nor load the library.
ARG SNI
COPY --chmod=644 server_certificate/sni.c /usr/local/src/
RUN if [ -n "$SNI" ]; then \
      apt-get update \
      && apt-get install -y --no-install-recommends --mark-auto gcc libc6-dev libssl-dev \
      && gcc -O2 -Wall -Werror -D_FORTIFY_SOURCE=2 -fstack-protector-strong -shared -fPIC \
        -o /usr/local/lib/sni.so /usr/local/src/sni.c -lssl -lcrypto \
      && apt-get autopurge -y -o APT::AutoRemove::SuggestsImportant=false -o APT::AutoRemove::RecommendsImportant=false \
      && rm -rf /var/lib/apt/lists/* /var/cache/apt/*; \
    fi
ENV SNI_LIBRARY=${SNI:+/usr/local/lib/sni.so}

# A data directory for temporary servers: copying it is ten times faster than initdb.
USER postgres
RUN initdb --no-sync --no-instructions --auth=peer -D /usr/local/share/trial

# The folders only organize the sources. In the image they are flat, so file names are unique across folders.
COPY --chmod=644 */*.lua /usr/local/share/
# Tells HAProxy's configuration that sessions.lua has the action `confirm-standby`.
ENV CONFIRMS_STANDBYS=1
COPY --chmod=755 node/postgres-alive node/memory-bound node/initdb-ahead node/rewind /usr/local/bin/
COPY --chmod=755 */*.py /usr/local/lib/postgres-cluster/
# Containers cannot write there, and would compile the modules at every start.
USER root
RUN python3 -m compileall -q /usr/local/lib/postgres-cluster
USER postgres
# An incompatible Patroni fails the build, rather than the nodes after an update. The check starts a local etcd, so it must use no proxy.
RUN no_proxy='*' NO_PROXY='*' /usr/local/lib/postgres-cluster/check_patches.py && rm -r /run/postgresql/upstream
