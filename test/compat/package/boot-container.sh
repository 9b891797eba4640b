#!/bin/bash
# Boots the system in $1, and returns when it has ended. Run it in a mount namespace of its own.
# $2 may name its network namespace.
set -eu
network=${2:+--network-namespace-path=$2}
mount -t tmpfs tmpfs /run

# The host may have no systemd, so the container's control groups are made here.
groups=()
while IFS=: read -r _ controller path; do
  case $controller in
    name=systemd) top=/sys/fs/cgroup/systemd ;;
    '') [ -d /sys/fs/cgroup/unified ] && top=/sys/fs/cgroup/unified || top=/sys/fs/cgroup ;;
    *) continue ;;
  esac
  groups+=("$(mktemp -d "$top$path/raftcached-test-XXXXXX")")
done </proc/self/cgroup
trap 'find "${groups[@]}" -depth -type d -delete' EXIT
chmod 755 "${groups[@]}"

(
  for group in "${groups[@]}"; do echo 0 >"$group/cgroup.procs"; done
  export SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1
  exec systemd-nspawn --quiet --boot --directory="$1" "${network:---private-network}" \
    --capability=CAP_NET_ADMIN --register=no --keep-unit --link-journal=no --resolv-conf=off --console=passive
)
