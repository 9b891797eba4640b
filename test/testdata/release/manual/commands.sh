#!/bin/bash
# bash commands.sh CHECKOUT PART: runs what the manual shows on empty stores, and must print PART.txt.
# It uses the default ports, so run it in a network namespace of its own.
export LC_ALL=C
here=$(cd "$(dirname "$0")" && pwd)
checkout=$(cd "$1" && pwd)
work=$(mktemp -d)
pids=()
trap 'stop_all; rm -rf "$work"' EXIT
cd "$work" || exit

raftcached() { node "$checkout/dist/bin/raftcached.js" "$@"; }
store() { node "$checkout/dist/bin/store.js" "$@"; }
client() { node "$checkout/dist/bin/client.js" "$@"; }

# start NAME ARGUMENT...
start() {
  node "$checkout/dist/bin/raftcached.js" "${@:2}" >"$1.log" 2>&1 &
  pids+=($!)
}

stop_all() {
  { kill "${pids[@]}"; wait; } 2>/dev/null
  pids=()
}

# await COMMAND...: repeats the command until it succeeds.
await() {
  local end=$((SECONDS + 90))
  until "$@" >/dev/null 2>&1; do
    ((SECONDS < end)) || { echo "$* keeps failing"; exit 1; }
    sleep 0.3
  done
}

await_server() { await raftcached status --wait --server "127.0.0.1:$1"; }

# Both print a command and its exit status. The first also prints the standard output.
run() { echo "\$ $*"; "$@" 2>/dev/null </dev/null; echo "= $?"; }
quietly() { "$@" >/dev/null 2>&1 </dev/null; echo "\$ $* = $?"; }

# text PORT REQUESTS: prints the replies.
text() { printf "$2quit\r\n" | nc 127.0.0.1 "$1" | tr -d '\r'; }

# json EXPRESSION: evaluates the expression, in which `input` is the standard input.
json() { node -p "const input = JSON.parse(fs.readFileSync(0)); JSON.stringify($1)"; }

# missing_fields PATH...: prints the paths, such as members.0.id, that the standard input lacks.
missing_fields() {
  json "'$*'.split(' ').filter((path) => path.split('.').reduce((value, name) => value?.[name], input) === undefined)" |
    sed 's/^/missing fields: /'
}

# missing_metrics PORT [CURL_OPTION...]
missing_metrics() {
  curl -sS "${@:2}" "http://127.0.0.1:$1/metrics" | sed -n 's/^# TYPE //p' | sort |
    comm -13 - "$here/metrics-$1.txt" | sed 's/^/missing metric: /'
}

numbers_masked() { sed -E 's/[0-9]{3,}/N/g'; }

client_commands() {
  run client set greeting 'hello world' --expires 3600
  run client get greeting
  run client get greeting none
  run client read greeting --raw
  run client add greeting x
  run client replace none x
  run client write n 41
  run client incr n
  run client decr n 2
  run client incr greeting
  run client cas n 40 7
  run client cas n 40 8
  run client append greeting '!'
  run client get greeting --json
  run client touch greeting 60
  run client delete none
  run client delete n
  printf 'write k "two words"\nread k\nnonsense\nget k\n' | client 2>/dev/null
  echo "= $?"
  printf '{"key":"i","value":"v","flags":7}\n{"key":"j","base64":"AAE="}\n' >items.jsonl
  run client import items.jsonl
  run client export out.jsonl | sed 's/entry [0-9]*/entry N/'
  sort out.jsonl | sed 's/"expiresAt":"[^"]*"/"expiresAt":"…"/'
  run client frobnicate
  run client get k --lbport 1 --timeout 300
  run client lock lock:c -- sh -c 'test "$RAFTCACHED_LOCK_TOKEN" -gt 0 && exit 7'
  text 7001 'ms lock:m 2 ME T600 H\r\nme\r\nms lock:m 2 ME T600 H\r\nme\r\n'
  run client lock lock:m --wait 0 -- true
  text 7001 'md lock:m\r\n'
}

admin_commands() {
  run store config reads lease
  run store config item-size 2m
  run store config
  run store backup b.keystore | sed -E 's/:700[0-9]/:N/; s/entry [0-9]+/entry N/; s/[0-9]+ bytes/N bytes/'
  store keystore b.keystore 2>/dev/null | sort
  store status --json | missing_fields balancers cluster leader members membership problems reads readsPerSecond \
    whyNoLeader writesPerSecond members.0.{alive,appliedIndex,cip,cluster,commitIndex,connections,cport} \
    members.0.{diskFreeBytes,diskKeptBytes,id,itemBytes,items,keystoreBytes,lag,lastHeardMsAgo,lastIndex,lastTerm} \
    members.0.{logBytes,memoryLimitBytes,note,readsPerSecond,role,sip,sport,term,voter,writesPerSecond}
  run client flush
}

proxy_watches_and_backups() {
  local url=http://127.0.0.1:8001 tag port
  text 11211 'set i/a 5 0 2\r\n41\r\nincr i/a 1\r\nmg i/a v f\r\nget i/none i/a\r\nshutdown\r\n' | sed -E 's/^([A-Z_]*ERROR).*/\1/'
  text 11211 'config get cluster\r\n' | sed -E 's/^(CONFIG cluster 0) [0-9]+/\1 N/; s/^[0-9]+$/VERSION/'
  for port in 7001 7002 7003; do
    text $port 'term\r\nconfirm-reads server\r\naccept-provisional\r\naccept-provisional all\r\n' |
      awk '{ printf "%s/%d ", $1, NF } END { print "" }'
  done
  tag=$(curl -sSI $url/v1/keys/i/a | tr -d '\r' | sed -n 's/^etag: //Ip')
  curl -sS -w 'long poll = %{http_code}\n' -H "If-None-Match: $tag" "$url/v1/keys/i/a?wait=1"
  curl -sN --max-time 3 "$url/v1/watch?prefix=i/" | grep -E '^(event|data):' | numbers_masked
  timeout 5 node "$checkout/dist/bin/client.js" watch --prefix i/ --json | numbers_masked
  curl -sS -w ' = %{http_code}\n' http://127.0.0.1:12211/readyz
  curl -sS -o /dev/null -w '/readyz/quorum = %{http_code}\n' $url/readyz/quorum
  store backup - 2>/dev/null | tee piped.keystore | store verify - >/dev/null 2>&1
  echo "backup - | verify - = $?"
  run client delete i/a
  quietly store restore piped.keystore --live --prefix i/
  run client get i/a
  for _ in 1 2; do quietly store backup --to backups --keep 1; sleep 1; done
  echo "backups kept: $(ls backups | wc -l)"
  missing_metrics 12211
  run client flush
}

cache_mode() {
  local key
  run store config keep session:
  run store config except session:lock.
  run store config evict all
  store config cache-mode on 2>/dev/null | grep -o '^cache-mode: on'
  store config growth | grep -o '^growth: off'
  for key in page:1 page:10 page:11 page:2 session:a session:last; do text 11211 "set $key 0 0 1\r\nx\r\n"; done | uniq
  store usage --json | json 'input.prefixes.map(({ prefix, isKept, items }) => [prefix, isKept, items]).sort()'
  run client delete --prefix page:1 --dry-run | sort
  quietly client delete --prefix page:1
  run client delete --prefix page:1
  text 11211 'set session:lock.1 0 0 1\r\nx\r\nflush_all\r\nget session:lock.1 page:2 session:last\r\n'
  run client flush --all
  run client get session:last
}

dedicated_cluster() {
  start up up --data up
  await store status --wait
  await client stats --server 127.0.0.1:11211
  node "$here/library.mjs" "$checkout" 127.0.0.1:5002
  client_commands
  admin_commands
  proxy_watches_and_backups
  cache_mode
}

masked() {
  sed -E 's/"[0-9]+"/"ETAG"/g; s/"message":"[^"]*"/"message":"…"/g; s/^(SESSION) [0-9]+/\1 N/; s/(access denied):.*/\1: …/'
}

http() { { echo "\$ curl $*"; curl -sS -w ' = %{http_code}\n' "$@"; } | masked; }

# text_as 'USER PASSWORD' REQUESTS
text_as() {
  exec 3<>/dev/tcp/127.0.0.1/7001
  printf 'set auth 0 0 %d\r\n%s\r\n' "${#1}" "$1" >&3
  read -r <&3
  printf "$2quit\r\n" >&3
  tr -d '\r' <&3 | masked
  exec 3<&-
}

shards_with_users() {
  local url=http://127.0.0.1:8001 ops=ops:ops-secret-1 shop=shop:shop-secret-2 tag
  local key=$url/v1/keys/t/a%20b
  raftcached passwd ops users --role admin <<<ops-secret-1 >/dev/null 2>&1
  raftcached passwd shop users --prefix sessions/ <<<shop-secret-2 >/dev/null 2>&1
  raftcached passwd report users --role read <<<'a password with blanks' >/dev/null 2>&1
  (umask 077 && echo $ops >login)
  start shards up --data shards --servers 4 --shards 2 --auth-file users
  await client set n 12 --auth-file login
  await store status --wait --auth-file login
  http $url/v1/keys/n
  http -u $ops $url/v1/keys/n
  http -u $ops -X PUT -d 10 "$key?ttl=600"
  http -u $ops -X POST "$key?incr=5"
  http -u $ops -X POST -d 0 "$key?append"
  http -u $ops "$url/v1/keys/t%2Fa%20b?read=local" -o /dev/null
  http -u $ops -X PUT -d x -H 'If-None-Match: *' $key
  tag=$(curl -sSI -u $ops $key | tr -d '\r' | sed -n 's/^etag: //Ip')
  http -u $ops -H "If-None-Match: $tag" $key
  http -u $ops -X PUT -d y -H "If-Match: $tag" $key
  http -u $ops -X PUT -d z -H "If-Match: $tag" $key
  http -u $ops -X DELETE $key
  http -u $ops $key
  http -u $shop $url/v1/keys/n
  http -u $shop -X PUT -d 1 $url/v1/keys/sessions/t
  http -u $shop -X DELETE $url/v1/keys/sessions/t
  http -u 'report:a password with blanks' -X DELETE $url/v1/keys/n
  http $url/livez
  http $url/readyz
  curl -sS -u $ops $url/v1/status | missing_fields cluster leader problems reads whyNoLeader shards.0.ranges members.0.{shard,itemBytes}
  curl -sS -u $ops "$url/v1/keys?limit=1000&prefix=n" | missing_fields next keys.0.{key,path,size,flags,etag,expiresAtMs}
  curl -sS -u $ops $url/v1/events | missing_fields events.0.number
  # A server has the metrics of slabs only if its shard has an item.
  printf 'set k%d v\n' {1..16} | client --auth-file login >/dev/null 2>&1
  missing_metrics 8001 -u $ops
  text_as 'ops ops-secret-1' 'ms t 1 T600 F7\r\n5\r\nma t D2 v\r\nmg t v f s k O9\r\nms t 1 K\r\n8\r\nget t\r\nmd t q\r\nmn\r\nsession 0 2\r\n'
  text_as 'shop shop-secret-2' 'get n\r\nflush_all\r\n'
  node "$here/binary.mjs"
}

single_server() {
  local server=--server=127.0.0.1:11311
  quietly store serve --check -p 11511 -m 8 --data unused --evict page: --client-memory 32m --no-cache-mode -b 64
  quietly store serve --check -p 11511 --data unused --keep session: --persist-sessions --plain-log
  quietly store serve --check -p 11511 -I 99g --data unused
  quietly store serve --check -p 11511 -I 99g --data unused --sysexits

  printf '%s\n' -d '-m 4' '-p 11311' '-l 127.0.0.1' '-c 500' '-I 2m' '--keep session:' >memcached.conf
  start serve serve --data serve --config memcached.conf
  memcached -u root -l 127.0.0.1 -p 11411 2>memcached.log &
  pids+=($!)
  await_server 11311
  text 11311 'stats settings\r\n' | grep -E 'STAT (evictions|maxbytes|item_size_max|maxconns) '
  raftcached status --json $server | json '[input.isSingle, input.singleServer.prefixes, input.singleServer.cache, input.singleServer.canInvite]'
  text 11311 'set session:last 0 0 1\r\nx\r\n'
  text 11411 'set session:moved 7 0 5\r\nalice\r\nset page:moved 0 0 1\r\nx\r\n'
  quietly client import --from-memcached 127.0.0.1:11411 --dry-run
  quietly client import --from-memcached 127.0.0.1:11411 $server
  quietly client import --from-memcached 127.0.0.1:11411 $server --replace
  text 11311 'get session:moved page:moved session:last\r\nset session:back 0 0 3\r\nbob\r\n'
  quietly client export --to-memcached 127.0.0.1:11411 $server --replace
  text 11411 'get session:moved session:back\r\n'
  echo 'without cache mode, a flush removes the kept keys too:'
  text 11311 'flush_all\r\nget session:back\r\n'

  start sessions serve -p 11214 -m 8 --data sessions --keep session: --persist-sessions
  await_server 11214
  raftcached status --json --server 127.0.0.1:11214 | json input.singleServer.cache
  echo 'a flush removes the possible sessions, and spares the kept ones:'
  local id=0123456789abcdef0123456789abcdef
  text 11214 "set $id 0 0 1\r\nx\r\nset session:last 0 0 1\r\nx\r\nflush_all\r\nget $id session:last\r\n"
  node "$here/embedded.mjs" "$checkout"
}

has_three_voters() { raftcached status --verbose --server 127.0.0.1:11212 | grep 'voters: 3'; }

token_cluster() {
  local server=--server=127.0.0.1:11212 n
  start alone serve -p 11211 -m 8 --data member1 --keep session: --cache-mode --when-full evict
  await_server 11211
  quietly raftcached invite --cluster cluster.token --address 127.0.0.1:6001 --server 127.0.0.1:11211
  stop_all
  for n in 1 2 3; do
    start member$n serve -p 1121$n -m 8 --data member$n --cluster cluster.token --sip 127.0.0.1 --sport 600$n \
      --metrics-address 127.0.0.1:915$n
  done
  await has_three_voters
  await_server 11212
  run raftcached client set session:last alice $server
  raftcached config when-full $server | grep -o '^when-full: evict'
  run raftcached config keep --add basket: $server
  run raftcached config keep --remove basket: $server
  quietly raftcached config when-full sometimes $server
  quietly raftcached status --check $server
  raftcached status --json $server | json '[input.mayFail, input.votersAlive,
    input.members.map((each) => [each.voter, each.cache, each.whenFull, typeof each.keptEvictions, typeof each.nodeVersion])]'
  for n in metrics ''; do
    curl -sS -o /dev/null -w "/$n at the metrics port = %{http_code}\n" "http://127.0.0.1:9152/$n"
  done
  quietly raftcached serve --check -p 11511 --data unused --cluster cluster.token --close-when-isolated \
    --request-timeout 3000 --max-voters 3 --evict-after 10000 --zone a
  cp cluster.token copy.token
  echo "invite prints $(raftcached invite --cluster copy.token $server 2>/dev/null | grep -c '^raftcached') token"
  quietly raftcached leave --cluster copy.token --server 127.0.0.1:11213
  run raftcached client read session:last $server
}

"${2//-/_}"
