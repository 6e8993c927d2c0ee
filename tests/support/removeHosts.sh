#!/bin/sh
# Removes what simulated hosts leave on this machine: removeHosts.sh NAME FOLDER. Their processes must have been told to end.
set -eu
for netns in /run/netns/hosts-"$1"-*; do
  [ ! -e "$netns" ] || ip netns del "${netns##*/}"
done
# A cgroup can be removed only after its last process has exited. From then on, nothing writes to the folder.
remove_cgroups() {
  # With cgroup v1, the processes of a paused container do not exit until they are thawed.
  find /sys/fs/cgroup -maxdepth 4 -path "*/$1-*" -name freezer.state -exec sh -c 'echo THAWED >"$0"' {} \;
  find /sys/fs/cgroup -maxdepth 2 -type d -name "$1-*" | while read -r group; do
    find "$group" -depth -type d -exec rmdir {} + || return 1
  done
}
deadline=$(($(date +%s) + 60))
until error=$(remove_cgroups "$1" 2>&1 && rm -rf "$2" 2>&1); do
  [ "$(date +%s)" -lt "$deadline" ] || { echo "$error" >&2; exit 1; }
  sleep 0.1
done
