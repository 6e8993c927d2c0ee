# Functions for the containers that hold the base and the copies.
#
# The store has a folder for each base, each copy and each refresh, and the link `base` to the current base. Whatever uses a folder holds
# a shared lock on it. So a folder without a lock is left over, however its owner ended.

cd /var/lib/postgresql || exit
readonly no_room=3 busy=4

# Whether $1 more bytes would leave 15 % of the disk free. The alert for a node's disk fires at 10 %.
has_room() {
  local blocks unused free size
  read -r blocks unused free size < <(stat -f -c '%b %f %a %S' .)
  (((free - ${1:-0} / size) * 100 >= (blocks - unused + free) * 15))
}

require_room() {
  has_room "$1" || return $no_room
}

await_no_room() {
  while has_room; do sleep 0.2; done
}

# Keeps this shell's descriptors, and so its locks, until the container ends.
keep_locks() {
  sleep infinity &> /dev/null &
}

remove_leftovers() (
  exec 7> store.lock && flock 7
  for each in */; do
    each=${each%/}
    [[ -d $each && ! -L $each ]] || continue
    # The link is read under the lock: a refresh changes it before it unlocks the new base. An archive may have had read-only folders.
    flock -n -E 0 "$each" sh -c '[ "$0" = "$(readlink base)" ] || { chmod -R u+rwX "$0" && rm -rf "$0"; }' "$each" || return
  done
)

# Creates a folder that lasts as long as this container.
claim_folder() (
  exec 7> store.lock && flock 7 && mkdir -m 700 "$1" && exec 8< "$1" && flock -s 8 && exec 7>&- && keep_locks
)

claim_refresh() {
  exec 8> refresh.lock && { flock -n 8 || return $busy; } && keep_locks
}

# Reads the base's description from stdin.
publish_base() {
  cat > "$1/base.json" && sync -f "$1" && ln -sfn "$1" base.new && mv -T base.new base && sync .
}

read_base() {
  if [ -e base ]; then cat base/base.json; else echo null; fi
}

# Copies the data directory in the folder $1 into the folder $2, its large files in parallel.
copy_data() (
  set -eo pipefail
  cd "$1"
  find data -type d -printf "../$2/%p\0" | xargs -0 mkdir -m 700
  find data -type f -size -9M -print0 | xargs -0r cp --reflink=auto --parents -t "../$2"
  find data -type f -size +8M -print0 | xargs -0r -n 1 -P 4 cp --reflink=auto --parents -t "../$2"
)

# Copies the base into the folder $1, adds a new password and a new certificate for the address $2, and prints the base's description.
copy_base() {
  local base copier guard
  exec 7> store.lock && flock 7 && base=$(readlink base) && exec 8< "$base" && flock -s 8 && exec 7>&- || return
  if cp --reflink=always "$base/base.json" "$1/probe" 2> /dev/null; then has_room; else has_room "$(du -sb "$base" | cut -f 1)"; fi ||
    return $no_room
  copy_data "$base" "$1" &
  copier=$!
  while await_no_room; do pkill -x 'xargs|cp' || sleep 0.1; done &> /dev/null 8<&- &
  guard=$!
  openssl rand -hex 24 > "$1/password" &&
    openssl req -quiet -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 100 -subj /CN=copy \
      -addext "subjectAltName=DNS:localhost,IP:127.0.0.1,IP:$2" -keyout "$1/server.key" -out "$1/server.crt" || return
  wait $copier || { has_room && return 1 || return $no_room; }
  kill $guard
  tee "$1/base.json" < "$base/base.json"
}

# The main process of a copy. It deletes the copy at the Unix time $1, when the disk runs short, or when the container is stopped.
# $2 is the role that may log in from outside; the other arguments are options of PostgreSQL.
serve_copy() {
  local expiry=$1 owner=$2 server
  shift 2
  exec 8< . && flock -s 8
  trap 'kill -KILL -1; wait; rm -rf ./*' EXIT
  trap 'exit 0' TERM
  printf 'local all all trust\nhostssl all "%s" 127.0.0.1/32 scram-sha-256\n' "$owner" > data/pg_hba.conf
  postgres -D data "$@" --listen_addresses=127.0.0.1 --ssl=on --ssl_cert_file=../server.crt --ssl_key_file=../server.key &
  server=$!
  socat UNIX-LISTEN:proxy.sock,fork,backlog=100 TCP:127.0.0.1:5432,nodelay &
  until pg_isready --quiet; do ((SECONDS < 300)) && kill -0 $server && sleep 0.02 || exit; done
  psql -Xq -v ON_ERROR_STOP=1 <<< "alter role \"$owner\" password '$(< password)'" || exit
  echo ready
  while ((EPOCHSECONDS < expiry)) && has_room && kill -0 $server; do sleep 0.2; done
}

# The main process of a copy's proxy. Its arguments are the networks that it admits, if not all. It ends with the copy's server, whose
# lock on the folder it then gets.
serve_proxy() {
  {
    printf '%s\n' global 'maxconn 200' 'nbthread 1' 'listen copy' 'bind :5432' 'option tcpka' "server copy $PWD/proxy.sock" \
      'timeout connect 5s' 'timeout client 24d' 'timeout server 24d'
    (($# == 0)) || { printf 'tcp-request connection accept if { src %s }\n' "$@" && echo 'tcp-request connection reject'; }
  } > /tmp/haproxy.cfg
  haproxy -D -f /tmp/haproxy.cfg >&2 && echo ready && flock . true
}

# Kills the server that builds a base when the disk runs short, and creates the file $1.
guard_disk() {
  { await_no_room && touch "$1" && pkill -KILL postgres; } &> /dev/null &
}
