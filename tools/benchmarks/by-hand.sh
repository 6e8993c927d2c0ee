#!/bin/sh
# A hand-written script for the same cluster: the same image, settings, certificates and limits, started as fast as possible.
# The config files already exist in the volume $FILES. Nothing is verified, and nothing can be changed later.
# With PLAIN=yes, Patroni, etcd and HAProxy run as packaged, and as Patroni's documentation configures them.
set -eu
run() {
  name=$1
  shift
  docker run --detach --name "$STACK-$name" --hostname "$name" --restart unless-stopped --label "benchmark=$STACK" \
    --network "$STACK" --network-alias "$name.cluster.internal" --user postgres --read-only --cap-drop ALL \
    --security-opt no-new-privileges --stop-timeout 120 --tmpfs /tmp:mode=1777 \
    --tmpfs /run/postgresql:uid=999,gid=999,mode=0770 --volume "$FILES:/etc/postgres-cluster:ro" \
    --volume "$STACK-alive:/run/postgres-cluster" "$@" >/dev/null
}
node() {
  set -- "$1" --volume "$STACK-$1-data:/var/lib/postgresql" --memory 1g --memory-swap 1g --shm-size 256m
  if [ "${PLAIN-}" ]; then
    # The config files name this project's wrapper of pg_rewind, which only the patched Patroni accepts.
    run "$@" --env PATRONI_POSTGRESQL_BIN_PG_REWIND=pg_rewind "$IMAGE" patroni "/etc/postgres-cluster/$1"
  else
    run "$@" "$IMAGE" node
  fi
}
find_primary() {
  for each in pg-1 pg-2 pg-3; do
    [ "$(sql "$each" "select pg_is_in_recovery()")" = f ] && echo "$each" && return
  done
  return 1
}
sql() {
  docker exec "$STACK-$1" psql --no-psqlrc --quiet --tuples-only --no-align --command "$2" 2>/dev/null
}

# From Patroni's documentation, with the certificates that this cluster's REST API requires.
plain_proxy="defaults
  mode tcp
  retries 2
  timeout client 30m
  timeout connect 4s
  timeout server 30m
  timeout check 5s
resolvers docker
  nameserver dns 127.0.0.11:53
listen primary
  bind :5432
  option httpchk OPTIONS /primary
  http-check expect status 200
  default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions check port 8008 check-ssl verify required
  default-server ca-file /etc/postgres-cluster/tls/ca.crt crt /etc/postgres-cluster/tls/node.pem
  default-server resolvers docker init-addr last,libc,none
  server pg-1 pg-1.cluster.internal:5432 verifyhost pg-1.cluster.internal
  server pg-2 pg-2.cluster.internal:5432 verifyhost pg-2.cluster.internal
  server pg-3 pg-3.cluster.internal:5432 verifyhost pg-3.cluster.internal
"

docker network create "$STACK" >/dev/null
if [ "${PLAIN-}" ]; then
  run arbiter --volume "$STACK-arbiter:/var/lib/etcd" "$IMAGE" etcd --config-file /etc/postgres-cluster/etcd.yml &
  run proxy --publish "127.0.0.1:$PORT:5432" --env "CONFIG=$plain_proxy" "$IMAGE" \
    sh -c 'echo "$CONFIG" >/tmp/haproxy.cfg && exec haproxy -W -f /tmp/haproxy.cfg' &
else
  run arbiter --volume "$STACK-arbiter:/var/lib/etcd" "$IMAGE" arbiter &
  run proxy --publish "127.0.0.1:$PORT:5432" "$IMAGE" haproxy -W -f /etc/postgres-cluster/haproxy.cfg &
fi
node pg-1 &
node pg-2 &
node pg-3 &
wait
until primary=$(find_primary) && [ "$(sql "$primary" "select count(*) from pg_stat_replication where sync_state = 'quorum'")" = 2 ]; do
  sleep 0.1
done
sql "$primary" "create role app login password '$PASSWORD'"
sql "$primary" "create database app owner app"
until psql "$ADDRESS" --command "select 1" >/dev/null 2>&1; do sleep 0.1; done
