#!/bin/bash
# record.sh DIR: records what this built checkout writes and offers, so that later versions are tested against it.
# DIR also gets the scripts of fixture/, whose commands are thus frozen with the data.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
if [ -z "${IS_ISOLATED-}" ]; then
  # A token names its ports, and commands look in /run for the machine's service.
  IS_ISOLATED=1 exec unshare --map-root-user --net --mount bash "$0" "$@"
fi
# The settings of the caller must not enter the fixtures.
unset "${!RAFTCACHED_@}"
ip link set lo up
mount -t tmpfs tmpfs /run
mkdir -p "$1"
out=$(cd "$1" && pwd)
source "$here/fixture/servers.sh" "$here/../.."
trap 'tail -n 5 ./*.log >&2' ERR

# store PORT FIRST LAST: items of each kind that a list selects. None expires.
store() {
  local n
  for n in $(seq "$2" "$3"); do
    printf 'set session:%d %d 0 4\r\n\xff\x00\r\n\r\n' "$n" "$n"
    printf 'set %032x 0 0 5\r\nalice\r\n' "$n"
  done | { cat; printf 'delete session:%d\r\nset session:last 0 0 1\r\nx\r\nquit\r\n' "$2"; } |
    nc 127.0.0.1 "$1" | tr -d '\r' | sort -u | diff - <(printf 'DELETED\nSTORED\n')
}

mkdir data
raftcached keygen data/cluster.key >/dev/null
start_server member1 11211
await_servers 11211
raftcached invite --cluster data/cluster.token --address 127.0.0.1:6001 --server 127.0.0.1:11211 >/dev/null 2>invite.log
stop_servers TERM
start_servers

for name in "${!PORTS[@]}"; do
  port=${PORTS[$name]}
  store "$port" 1 200
  # A backup writes a snapshot, so the later items are only in the log.
  raftcached backup "$name.keystore" --server "127.0.0.1:$port" >/dev/null
  store "$port" 201 300
  items_at "$port" | gzip -n >"$out/$name.jsonl.gz"
done
gzip -n <member.keystore >"$out/backup.keystore.gz"
raftcached keystore member.keystore | sort | gzip -n >"$out/backup.txt.gz"
interfaces >"$out/interfaces.txt"
stop_servers KILL
tar --create --gzip --exclude reserve --owner 0 --group 0 --file "$out/data.tar.gz" data
cp "$here"/fixture/*.sh "$out"
