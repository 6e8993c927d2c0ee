# What the official image does, as far as tests need it.
set -e
[ "$1" = postgres ] || exec "$@"
[ "$(id -u)" = 0 ] && exec setpriv --reuid postgres --regid postgres --init-groups sh "$0" "$@"
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  user=${POSTGRES_USER:-postgres}
  echo "$POSTGRES_PASSWORD" > /tmp/password
  initdb -D "$PGDATA" -U "$user" --pwfile /tmp/password --auth-local=trust --auth-host=scram-sha-256 > /dev/null
  rm /tmp/password
  echo "host all all all scram-sha-256" >> "$PGDATA/pg_hba.conf"
  echo "listen_addresses = '*'" >> "$PGDATA/postgresql.conf"
  [ "${POSTGRES_DB:-$user}" = postgres ] || echo "create database \"${POSTGRES_DB:-$user}\"" | postgres --single -j -D "$PGDATA" postgres > /dev/null
fi
exec "$@"
