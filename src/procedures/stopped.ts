/** Says why the server of raftcached-serve.service does not answer. Pure. */
import { type DirectoryMarks, describeRefusal } from '../server/log/directory-marks.ts'
import { DATA_DIRECTORY, SERVICE } from './names.ts'

/**
 * @param failure The error that has ended the server, if it is known.
 * @returns null if this machine does not use the service.
 */
export function describeStoppedService(
  isEnabled: boolean,
  marks: DirectoryMarks,
  failure: string | null = null,
): string | null {
  if (marks.isRemoved) {
    return 'this machine is no longer in its cluster: to add it again, run sudo raftcached join, and paste the token that raftcached invite prints on a member'
  }
  if (!isEnabled) return null
  const refusal = describeRefusal(marks, DATA_DIRECTORY)
  if (refusal !== null) return `${SERVICE} has stopped: ${refusal}`
  return failure
    ? `${SERVICE} is not running: ${failure}; then start it with sudo systemctl start ${SERVICE}`
    : `${SERVICE} is not running: see why with sudo journalctl --unit ${SERVICE}, and start it with sudo systemctl start ${SERVICE}`
}
