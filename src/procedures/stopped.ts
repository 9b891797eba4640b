/** Says why the server of raftcached-serve.service does not answer. Pure. */
import { SERVICE } from './names.ts'
import type { DataState } from './state.ts'

/**
 * @param failure The error that has ended the server, if it is known.
 * @returns null if this machine does not use the service.
 */
export function describeStoppedService(
  isEnabled: boolean,
  { isRemoved, superseded }: Pick<DataState, 'isRemoved' | 'superseded'>,
  failure: string | null = null,
): string | null {
  if (isRemoved) {
    return 'this machine is no longer in its cluster: to add it again, run sudo raftcached join TOKEN; raftcached invite on a member prints the token'
  }
  if (!isEnabled) return null
  if (failure && !superseded) {
    return `${SERVICE} is not running: ${failure}; then start it with sudo systemctl start ${SERVICE}`
  }
  return superseded
    ? `${SERVICE} has stopped: ${superseded}`
    : `${SERVICE} is not running: see why with sudo journalctl --unit ${SERVICE}, and start it with sudo systemctl start ${SERVICE}`
}
