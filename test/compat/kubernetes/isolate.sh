#!/bin/bash
# isolate.sh COMMAND...: runs the command in new namespaces and control groups, and removes the groups afterwards.
# No route leads out, and /sys and /proc/sys are read-only, except for the new network.
# It needs root. It has run only on hosts with version 1 of the control groups.
set -eu

if [ -z "${IS_ISOLATED-}" ]; then
  groups=()
  remove_groups() {
    [ -z "${child-}" ] || kill -KILL "$child" 2>/dev/null || true
    wait 2>/dev/null
    for _ in $(seq 60); do
      find "${groups[@]}" -depth -type d -delete 2>/dev/null || true
      ls -d "${groups[@]}" 2>/dev/null | grep -q . || break
      sleep 0.5
    done
  }
  trap remove_groups EXIT
  while IFS=: read -r _ controller path; do
    name=${controller#name=}
    top=/sys/fs/cgroup/${name:-unified}
    [ -d "$top" ] || top=/sys/fs/cgroup
    group=$(mktemp -d "$top$path/raftcached-test-XXXXXX")
    groups+=("$group")
    chmod 755 "$group"
    [ "$name" != cpuset ] || for file in cpuset.{cpus,mems}; do cat "$top$path/$file" >"$group/$file"; done
  done </proc/self/cgroup
  (
    for group in "${groups[@]}"; do echo 0 >"$group/cgroup.procs"; done
    IS_ISOLATED=1 exec unshare --net --mount --pid --ipc --uts --cgroup --kill-child --mount-proc catatonit -- bash "$0" "$@"
  ) &
  child=$!
  wait "$child"
  exit
fi

# From here on, the script runs in the new namespaces.
umount -R /sys
mount -t sysfs -o ro sysfs /sys
if grep -q ':memory:' /proc/self/cgroup; then
  mount -t tmpfs -o mode=755 groups /sys/fs/cgroup
  while IFS=: read -r _ controller _; do
    name=${controller#name=}
    top=/sys/fs/cgroup/${name:-unified}
    mkdir "$top"
    case $controller in
      '') mount -t cgroup2 none "$top" ;;
      name=*) mount -t cgroup -o "none,$controller" none "$top" ;;
      *) mount -t cgroup -o "$controller" none "$top" ;;
    esac
  done </proc/self/cgroup
else
  # A group that has processes cannot pass its controllers on.
  mount -t cgroup2 none /sys/fs/cgroup
  mkdir /sys/fs/cgroup/init
  for pid in 1 $$; do echo $pid >/sys/fs/cgroup/init/cgroup.procs; done
  sed 's/\</+/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
fi
mount --bind /proc/sys /proc/sys
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,ro /proc/sys
mount -t tmpfs -o mode=755 run /run
mount --bind /dev/null /dev/kmsg
exec "$@"
