# Web machines for the bash session of a page; see web-machines.ts.
#
# Machine N has its own network, with the address 10.0.0.N, and the directory ~/webN in place of
# /etc/raftcached. The session itself is on machine 1. `systemctl` stands in for the package's unit.

MACHINE=1
ETC=~/web1
mkdir /run/raftcached-serve

# on N COMMANDS
on() {
  MACHINE=$1 ETC=~/web$1 nsenter "--net=/run/netns/web$1" bash -c "$2"
}

on_each() {
  local n
  for n in $(seq "$MACHINES"); do on "$n" "$1" || return; done
}

# The user namespace has no group raftcached.
install() { command install "${@/--group=raftcached/--group=0}"; }

stop_server() {
  local pid
  pid=$(cat "$ETC/pid") && kill "$@" "$pid" && await gone "$pid" 2> /dev/null
}

start_server() (
  set -a
  . "$ETC/serve.env"
  RUNTIME_DIRECTORY=/run/raftcached-serve
  raftcached serve -d -P "$ETC/pid" --data "$ETC/data" "$@"
)

systemctl() { [ "$*" = 'restart raftcached-serve' ] && stop_server && start_server; }

status_has() { raftcached status | grep "$1"; }

# create_machines COUNT
create_machines() {
  local n
  MACHINES=$1
  ip link add switch up type bridge && ip address add 10.0.0.1/24 dev switch && ip netns attach web1 $$ || return
  for n in $(seq 2 "$MACHINES"); do
    ip netns add "web$n" &&
      ip link add "cable$n" up master switch type veth peer name eth0 netns "web$n" &&
      on "$n" "ip link set lo up && ip link set eth0 up && ip address add 10.0.0.$n/24 dev eth0" || return
  done
  on_each 'mkdir "$ETC" && touch "$ETC/serve.env"'
}

# Replaces the pages' function. The last machine invites, so that the session talks to a follower.
serve() {
  local n
  ln -s web1/data demo
  on "$MACHINES" "start_server ${*@Q}" || return
  [ "$MACHINES" != 1 ] || return 0
  on "$MACHINES" 'raftcached invite --cluster cluster.token && stop_server' &&
    on_each 'cp cluster.token "$ETC" && echo "RAFTCACHED_CLUSTER=$ETC/cluster.token" >> "$ETC/serve.env"' || return
  for n in $(seq "$MACHINES" -1 1); do on "$n" start_server || return; done
  await status_has "responding: ${VOTERS:-$MACHINES}"
}

# start_application FLAGS...: one process that increments a counter until stop_application.
start_application() {
  raftcached client set "shop:web$MACHINE" 0 "$@" || return
  rm -f "$ETC"/{stop,exit,sent,replies}
  {
    until [ -e "$ETC/stop" ]; do
      echo "incr shop:web$MACHINE"
      sleep 0.1
    done | tee "$ETC/sent" | raftcached client "$@" > "$ETC/replies" 2>&1
    touch "$ETC/exit"
  } &
  await test -s "$ETC/replies"
}

# Fails unless every increment has succeeded, exactly once.
stop_application() {
  touch "$ETC/stop"
  await test -e "$ETC/exit"
  seq "$(wc -l < "$ETC/sent")" | diff - "$ETC/replies"
}

export -f await gone sudo install stop_server start_server systemctl start_application stop_application
