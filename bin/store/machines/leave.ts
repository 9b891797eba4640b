/** `raftcached leave`: takes this machine out of its token cluster. */
import type { Command } from 'commander'
import { changeAllShards } from '../../../src/admin/ask-leader.ts'
import { STANDALONE } from '../../../src/options/defaults.ts'
import { parseServer } from '../../../src/options/values.ts'
import { identityIn } from '../../../src/server/log/identity.ts'
import { REMOVED_MARKER, whySuperseded } from '../../../src/server/token/directory.ts'
import {
  addCredentialFlags,
  type ClusterFlags,
  clusterOf,
  readCredentials,
} from '../../lib/cluster-flags.ts'
import { readTokenFile } from '../../lib/credentials/key-file.ts'
import { printWarning } from '../../lib/credentials/secret-file.ts'
import { io } from '../../lib/io.ts'
import { printProgress } from '../../lib/output.ts'
import { writeText } from '../takeover/files.ts'
import { DATA_DIRECTORY, localAccess } from '../takeover/store.ts'
import {
  isActive,
  restartService,
  SERVICE,
  SOCKET,
  stopAlone,
  systemctl,
} from '../takeover/systemd.ts'
import { assertManagesServices, say, sayLines, Takeover } from '../takeover/takeover.ts'
import { planDeparture, planRemoval } from './departure.ts'
import { refuseServerWithoutCluster } from './server-flag.ts'
import { forgetCluster, serviceListener, serviceToken } from './service.ts'

const SETTING_MS = 10_000
const ALONE = 'This is the last machine, so no machine may fail.'

interface LeaveFlags extends ClusterFlags {
  readonly cluster?: string
}

export function register(program: Command): void {
  const command = program
    .command('leave')
    .description('take this machine out of its cluster; the other machines keep all items')
    .option('--cluster <path>', 'without systemd: the file with the token')
    .option(
      '--server <host:port>',
      'with --cluster: the server (default: 127.0.0.1:11211)',
      parseServer,
    )
  addCredentialFlags(command)
    .addHelpText(
      'after',
      `
The server stops, so take this machine's application out of service first. The last machine goes on
as a single server, with all items. For a dead machine, run raftcached remove ID on another.

Example:
  sudo raftcached leave`,
    )
    .action(async (flags: LeaveFlags) => {
      refuseServerWithoutCluster(command)
      if (flags.cluster !== undefined) return leaveByFile(flags.cluster, flags)
      assertManagesServices('name the file with the token in --cluster')
      await Takeover.run(true, () => leaveService(flags))
    })
}

async function leaveByFile(path: string, flags: LeaveFlags): Promise<void> {
  const token = await readTokenFile(io.disk, path, printWarning)
  const departure = await planDeparture(
    await clusterOf(io, { server: STANDALONE, ...flags }),
    token,
  )
  const tolerance = await departure?.leave()
  sayLines(
    tolerance
      ? `This machine has left the cluster, and its server stops.\n${tolerance}`
      : `${ALONE}\nNext: to close its peer port, restart it without --cluster, and run raftcached config growth off`,
  )
}

async function leaveService(flags: LeaveFlags): Promise<void> {
  const token = await serviceToken()
  if (!token)
    throw new Error(
      'this machine is in no cluster, so there is nothing to leave; without the service, add --cluster FILE',
    )
  const local = localAccess(await serviceListener(), await readCredentials(io.disk, flags))
  const superseded = await whySuperseded(io.disk, DATA_DIRECTORY)
  const id = (await identityIn(io.disk, DATA_DIRECTORY))?.serverId ?? '-'
  const departure = (await isActive(SERVICE))
    ? await planDeparture(local, token)
    : await planRemoval(id, token, superseded)
  if (departure?.isLast) {
    await forgetCluster()
    await restartService()
    await changeAllShards(local, 'growth off', SETTING_MS, printProgress)
    return sayLines(
      `${ALONE} It goes on as a single server, with all items.\nNext: run raftcached invite or raftcached join, to be in a cluster again.`,
    )
  }
  const tolerance = await departure?.leave()
  await stopAlone(SOCKET)
  await stopAlone(SERVICE)
  await writeText(`${DATA_DIRECTORY}/${REMOVED_MARKER}`, '')
  await systemctl('disable', SERVICE, SOCKET)
  await forgetCluster()
  say(
    'This machine has left the cluster. Its server has stopped, so its application has no store until you run raftcached join or start memcached.',
  )
  const worth = superseded ? 'but may have writes that the cluster lacks' : 'and can be deleted'
  sayLines(`The data in ${DATA_DIRECTORY} is no longer used, ${worth}.\n${tolerance}`)
}
