# Replaces the scenarios' archive and restore command. Theirs leaves half a WAL file in the archive if the server is killed, on which
# every later promotion fails. Arguments: --mode archive|restore --dirname FOLDER --filename %f --pathname %p
set -e
mode=$2 archived=$4/$6 wal=$8
if [ "$mode" = restore ]; then
  cp "$archived" "$wal"
elif [ ! -e "$archived" ]; then
  install -D -m 600 "$wal" "$archived.$$"
  mv "$archived.$$" "$archived"
fi
