/**
 * A shell that takes the server's place as the unit's main process. It passes signals on, and exits with the
 * server's status, or by SIGKILL if any signal has ended the server. systemd starts the next process only
 * after the main process has exited, so in an overlapping restart the stand-in exits first.
 *
 * The server appoints its stand-in during the start, because systemd 254 and 255 accept no other main
 * process from a stopping service.
 */
import { spawn } from 'node:child_process'
import type { Socket } from 'node:net'

/**
 * Descriptor 3 brings the exit status, and closes once the server has exited. Descriptor 4 closes with the
 * stand-in. A subshell does the reading, because `read` can miss a signal, and `wait` cannot.
 */
const SCRIPT = `read -r word <&3 && [ "$word" = begin ] || exit
signals='HUP INT TERM URG USR1'
trap '' $signals PIPE
(read -r status; read -r _; exit "\${status:-137}") <&3 4>&- &
for signal in $signals; do trap "woken=1; kill -$signal $1; kill -CONT $1 $!" $signal; done
systemd-notify --pid=$$ 4>&- || exit
echo >&4
while woken=; wait $!; status=$?; [ "$woken" ] && [ $status -gt 128 ]; do :; done
[ $status -le 128 ] || kill -KILL $$
exit $status`

export interface StandIn {
  /** Makes systemd take the service for stopped, although this process goes on. */
  dismiss(): void
}

/** From now on, this process dies with its stand-in. @throws Error if systemd has not been told. */
export async function appointStandIn(): Promise<StandIn> {
  // systemctl status would show a script that is an argument.
  const command = ['sh', '-c', 'eval "$SCRIPT"', 'stand-in', `${process.pid}`]
  const launcher = spawn('setsid', ['--fork', ...command], {
    env: { ...process.env, SCRIPT },
    stdio: ['ignore', 'ignore', 'ignore', 'pipe', 'pipe'],
  })
  const exited = new Promise((resolve, reject) => launcher.on('exit', resolve).on('error', reject))
  if (launcher.pid === undefined) await exited // throws the reason
  const [status, life] = launcher.stdio.slice(3) as [Socket, Socket]
  for (const socket of [status, life]) socket.on('error', () => {})
  const isAppointed = new Promise<boolean>((resolve) => {
    life.once('data', () => resolve(true)).once('close', () => resolve(false))
  })
  // systemd waits only for a main process that is its own child, which the stand-in is from now on.
  await exited
  status.write('begin\n')
  const report = (code: number): void => void status.write(`${code}\n`)
  process.once('exit', report)
  if (!(await isAppointed)) {
    status.destroy()
    throw new Error('setsid or systemd-notify has failed')
  }
  const die = (): void => void process.kill(process.pid, 'SIGKILL')
  life.once('close', die).unref()
  status.unref()
  return {
    dismiss() {
      life.off('close', die)
      process.off('exit', report)
      status.end('0\n')
    },
  }
}
