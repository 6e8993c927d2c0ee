# build.sh MIRROR: makes postgres:15 from Debian's packages, where no registry has to answer. Needs root and debootstrap.
set -eu
cd "$(dirname "$0")"
folder=$(mktemp -d)
trap 'rm -rf --one-file-system "$folder"' EXIT
debootstrap --variant=minbase bookworm "$folder/root" "$1"
tar --numeric-owner --exclude='./dev/*' --exclude='./var/cache/apt/archives/*.deb' --exclude=./etc/resolv.conf -C "$folder/root" -c . |
  docker import - postgres-cluster-bookworm
docker build --network host -t postgres:15 .
