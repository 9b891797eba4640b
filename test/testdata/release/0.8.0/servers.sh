# source servers.sh CHECKOUT: the servers of a release's fixtures, in a temporary working directory.
export LC_ALL=C
program=$(cd "$1" && pwd)/dist/bin/raftcached.js
work=$(mktemp -d)
pids=()
trap 'stop_servers KILL; rm -rf "$work"' EXIT
cd "$work" || exit

# One port of each store: a cluster by invitation, a cluster from a list of peers, and a single server.
declare -A PORTS=([member]=11212 [peer]=11222 [single]=11231)

raftcached() { node "$program" "$@"; }

# start_server NAME PORT [OPTION...]
start_server() {
  node "$program" serve --data "data/$1" -p "$2" -m 8 --keep session: --keep-id '{hex:32}' --except-suffix :lock \
    --cache-mode --when-full evict "${@:3}" >"$1.log" 2>&1 &
  pids+=($!)
}

start_servers() {
  local n peers=127.0.0.1:6101,127.0.0.1:6102,127.0.0.1:6103
  for n in 1 2 3; do
    start_server member$n 1121$n --sip 127.0.0.1 --sport 600$n --cluster data/cluster.token
    start_server peer$n 1122$n --sip 127.0.0.1 --sport 610$n --peers $peers --cluster-key data/cluster.key
  done
  start_server single 11231 --volatile-cache
  await_servers 1121{1,2,3} 1122{1,2,3} 11231
  for n in "${PORTS[@]}"; do raftcached status --wait --timeout 60000 --server "127.0.0.1:$n" >/dev/null; done
}

await_servers() {
  local port end=$((SECONDS + 90))
  for port; do
    until [ "$(printf 'mg probe\r\nquit\r\n' | nc -w 5 127.0.0.1 "$port")" = $'EN\r' ]; do
      ((SECONDS < end)) || { echo "port $port does not serve"; tail -n 5 ./*.log; exit 1; }
      sleep 0.3
    done
  done
}

# stop_servers SIGNAL
stop_servers() {
  { kill "-$1" "${pids[@]}"; wait; } 2>/dev/null || true
  pids=()
}

# Later versions may add fields to an exported item.
items_at() {
  raftcached client export items.jsonl --force --server "127.0.0.1:$1" >/dev/null 2>&1
  node -e 'for (const line of fs.readFileSync(0, "utf8").trim().split("\n"))
    console.log(JSON.stringify(JSON.parse(line), ["key", "value", "flags", "keyBase64", "base64"]))' <items.jsonl | sort
}

# Prints a line for each option, metric, statistic and field of the status. Later versions may only add lines.
interfaces() {
  local command port
  {
    for command in serve status config backup restore recover takeover invite join leave proxy; do
      raftcached $command --help | sed -nE "s/^  (-\w, )?(--[a-z-]+).*/option $command \2/p"
    done
    for port in "${PORTS[member]}" "${PORTS[single]}"; do
      # Only a leader has the metrics about other members.
      curl -fsS "http://127.0.0.1:$((port + 1000))/metrics" | sed -n "/raftcached_member_/d; s/^# TYPE/metric $port/p"
      printf 'stats\r\nquit\r\n' | nc 127.0.0.1 "$port" | awk -v port="$port" '$1 == "STAT" { print "stat", port, $2 }'
      raftcached status --json --server "127.0.0.1:$port" |
        node -e 'for (const name in JSON.parse(fs.readFileSync(0))) console.log("status", process.argv[1], name)' "$port"
    done
  } | sort -u
}
