/** Makes a server without data wait until its token cluster would admit it, because it could serve nothing. */
import { asError, sleep } from '../../../io/io.ts'
import type { Logger } from '../../../io/logger.ts'
import { SettingError } from '../../setting-error.ts'
import type { AddressChoice } from './address-rules.ts'
import { checkJoin, type Joiner } from './join-checks.ts'
import type { OwnAddress } from './own-address.ts'
import { isAddressMissing } from './peer-address.ts'

const RETRY_MS = 500
const WAITING = 'this server has no data, and waits to join'

export type Applicant = Omit<Joiner, 'peer' | 'sip'> & {
  readonly ownAddress: OwnAddress
  /** Is told what the server waits for, whenever that changes. */
  readonly onWaiting?: (why: string) => void
  /** See `HeldPort`. Omit it if the server has lost its data, because a record would then hide a closed port. */
  readonly heldPort?: { servedMsAgo(): number; recordServed(): void } | undefined
}

/** Each attempt chooses the address again. @throws Error if the settings do not fit, or the port is taken. */
export async function retryJoinCheck(
  applicant: Applicant,
  logger: Logger,
  isStopped: () => boolean = () => false,
): Promise<void> {
  const { heldPort } = applicant
  // The wait of the clients may outlast this process; see lifecycle/port-watch.ts.
  if (heldPort && !Number.isFinite(heldPort.servedMsAgo())) heldPort.recordServed()
  applicant.onWaiting?.(WAITING)
  for (let lastWhy = ''; !isStopped(); await sleep(applicant.io.timers, RETRY_MS)) {
    const why = await whyNotAdmitted(applicant)
    if (why === null) return
    if (why === lastWhy) continue
    logger.warn({}, `${WAITING}: ${why}`)
    applicant.onWaiting?.(`${WAITING}: ${why}`)
    lastWhy = why
  }
}

/** One attempt of `retryJoinCheck`. @returns null if the cluster would admit the server. */
export async function whyNotAdmitted(applicant: Applicant): Promise<string | null> {
  const { ownAddress } = applicant
  const choice = await ownAddress.choose()
  if (!choice) return ownAddress.whyWaiting
  const why = await whyNotAt(applicant, choice)
  if (why === null || choice.advertised === choice.bound) return why
  // The given address may come from the image of a machine that is gone.
  const direct = await ownAddress.choose([], [], true)
  if (!direct || direct.advertised === choice.advertised) return why
  if ((await whyNotAt(applicant, direct)) !== null) return why
  // The cluster may have been down during the first check.
  ownAddress.isDirect = (await whyNotAt(applicant, choice)) !== null
  return null
}

async function whyNotAt(applicant: Applicant, choice: AddressChoice): Promise<string | null> {
  const peer = { host: choice.bound, port: applicant.ownAddress.port }
  const joiner = { ...applicant, peer, sip: choice.advertised, isHurried: true }
  const error = await checkJoin(joiner).then(() => null, asError)
  if (!error) return null
  if (error instanceof SettingError || ('syscall' in error && !isAddressMissing(error))) throw error
  return error.message
}
