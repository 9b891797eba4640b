# Shell functions that follow an overlapping restart from outside.
unit=raftcached-serve.service
file=/run/raftcached-serve/predecessor
group=/sys/fs/cgroup/system.slice/$unit/cgroup.procs
main() { systemctl show --value -p MainPID $unit; }
server() { cat /run/raftcached-serve/pid; }
servers() { grep -ls -e --sysexits $(sed 's|.*|/proc/&/cmdline|' $group 2>&-) /dev/null | cut -d/ -f3; }
await() { local end=$((SECONDS + ${PATIENCE:-60})); until eval "$1"; do [ $SECONDS -lt $end ] || { echo "never: $1"; exit 1; }; done; }

# The steps, in their order. Each includes the earlier ones.
requested() { old=$(server); stand_in=$(main); systemctl restart --no-block $unit; }
signalled() { requested; await "systemctl show -p SubState $unit | grep -qv -e =running -e '=stop$'"; }
dismissing() { requested; await "[[ \$(<$file) != $old?running ]]"; }
started() { dismissing; await 'new=$(main); grep -qs -e --sysexits /proc/$new/cmdline'; }
loading() { started; await "[ \$(cut -d' ' -f2 /proc/$new/statm) -gt 15000 ]"; }
released() { started; await "[[ \$(<$file) = *released || \$(<$file) = $new* ]]"; }
exited() { released; await "[ ! -e /proc/$old/exe ]"; }

settled() {
  await "sleep 0.1; [ -z \"\$(systemctl list-jobs --no-legend $unit)\" ] && systemctl -q is-active $unit && [ \"\$(servers)\" = \$(server) ]"
}

# Holds a restart between its two halves, for two seconds. An edit of memcached.conf does so for a shorter time.
between() {
  mkdir -p /run/systemd/system/raftcached-addresses.service.d; echo >>/etc/memcached.conf
  printf '[Service]\nExecStart=sleep 2\n' >/run/systemd/system/raftcached-addresses.service.d/slow.conf
  systemctl daemon-reload; requested; await "systemctl is-active $unit | grep -qx inactive"
}
