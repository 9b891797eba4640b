# Shell functions that follow an overlapping restart from outside.
unit=raftcached-serve.service
file=/run/raftcached-serve/predecessor
main() { systemctl show --value -p MainPID $unit; }
servers() { grep -ls -e --sysexits $(sed 's|.*|/proc/&/cmdline|' /sys/fs/cgroup/system.slice/$unit/cgroup.procs 2>&-) /dev/null | cut -d/ -f3; }
await() { local end=$((SECONDS + 60)); until eval "$1"; do [ $SECONDS -lt $end ] || { echo "never: $1"; exit 1; }; done; }

# The steps, in their order. Each includes the earlier ones.
requested() { old=$(main); systemctl restart --no-block $unit; }
signalled() { requested; await "systemctl show -p SubState $unit | grep -qv -e =running -e '=stop$'"; }
resigning() { requested; await "[[ -s $file && \$(<$file) = $old* ]]"; }
started() { resigning; await 'new=$(main); [ $new != $old ] && grep -qs -e --sysexits /proc/$new/cmdline'; }
loading() { started; await "[ \$(cut -d' ' -f2 /proc/$new/statm) -gt 15000 ]"; }
released() { started; await "[[ \$(<$file) = *released* ]]"; }
exited() { released; await "[ ! -e /proc/$old/exe ]"; }

settled() {
  await "sleep 0.1; [ -z \"\$(systemctl list-jobs --no-legend $unit)\" ] && systemctl -q is-active $unit && [ \"\$(servers)\" = \$(main) ]"
}
