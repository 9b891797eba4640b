/**
 * What the procedures expect of a `ServiceHost`, for the model and for systemd. The cases run in order, each in
 * its own process, on a Debian machine that runs memcached and has the package installed.
 */
import { deepEqual, equal, match, notEqual, ok, rejects } from 'node:assert/strict'
import { sleep } from '../../../../src/io/io.ts'
import type { ServiceHost } from '../../../../src/io/service-host.ts'
import { STAGED_SOCKET } from '../../../../src/options/service-paths.ts'
import { awaitMemcached, examineMemcached } from '../../../../src/procedures/memcached.ts'
import {
  CONFIG_FILE,
  DATA_DIRECTORY,
  ENVIRONMENT_FILE,
  GUARD,
  HOLD_FILE,
  MEMCACHED,
  SERVICE,
  SOCKET,
  STAGED,
  STAGED_MEMCACHED,
  WORK_DIRECTORY,
  WRAPPER,
} from '../../../../src/procedures/names.ts'
import { ProcedureRun } from '../../../../src/procedures/run.ts'
import { readConfig } from '../../../../src/procedures/service-options.ts'
import { awaitMemoryFile, stageMemcached } from '../../../../src/procedures/staged-memcached.ts'
import { startStaged } from '../../../../src/procedures/staged-store.ts'
import {
  closePort,
  guardPort,
  holdMemcached,
  overrideService,
  overrideSocket,
  removeOverride,
  removeTemporaries,
  STOP_AT_ONCE,
} from '../../../../src/procedures/temporaries.ts'

const PORT = { host: '127.0.0.1', port: 11_211 }
const DIRECTORY = '/var/lib/contract'
const ITEM = { kind: 'store', key: 'key', value: Buffer.from('x'), flags: 7, exptime: 0 } as const
const WAIT_MS = 30_000
const POLL_MS = 100

export interface ContractCase {
  readonly title: string
  readonly isAfterReboot?: boolean
  check(host: ServiceHost, run: ProcedureRun): Promise<void>
}

export const HOST_CONTRACT: readonly ContractCase[] = [
  {
    title: 'files keep their modes, and directories move and vanish whole',
    async check(host) {
      const path = `${DIRECTORY}/a/file`
      deepEqual(
        [await host.readFile(path), await host.stat(path), await host.list(DIRECTORY)],
        [null, null, []],
      )
      await host.remove(path)
      await host.writeFile(path, '1')
      deepEqual(await host.stat(path), { mode: 0o600, uid: 0, gid: 0 })
      const { gid } = await host.userIds('raftcached')
      await rejects(host.userIds('missing'))
      await host.writeFile(path, '2', { mode: 0o640, gid })
      await host.writeFile(path, '3')
      deepEqual(await host.stat(path), { mode: 0o640, uid: 0, gid })
      await host.rename(`${DIRECTORY}/a`, `${DIRECTORY}/b`)
      await host.writeFile(`${DIRECTORY}/durable`, '')
      deepEqual(await host.list(DIRECTORY), ['b', 'durable'])
      equal(String(await host.readFile(`${DIRECTORY}/b/file`)), '3')
      await host.remove(`${DIRECTORY}/b`)
      const mount = `${DIRECTORY}/mount`
      await host.makeDirectory(mount, 0o700)
      await host.unmount(mount)
      await host.mountMemory(mount, 65_536, 0)
      await rejects(host.remove(mount))
      await host.writeFile(`${mount}/file`, '')
      await host.unmount(mount)
      deepEqual(await host.list(mount), [])
      await host.remove(mount)
    },
  },
  {
    title: 'units report their settings, and memcached its process and its port',
    async check(host, run) {
      const [memcached, service, socket, missing] = await host.units(
        MEMCACHED,
        SERVICE,
        SOCKET,
        GUARD,
      )
      deepEqual(
        [memcached.id, memcached.isEnabled, memcached.command],
        [MEMCACHED, true, [WRAPPER, CONFIG_FILE]],
      )
      deepEqual([service.type, service.user, service.isEnabled], ['notify', 'raftcached', false])
      deepEqual(service.environmentFiles, [ENVIRONMENT_FILE])
      deepEqual(socket.listen, ['127.0.0.1:11211'])
      deepEqual([missing.loadState, missing.activeState], ['not-found', 'inactive'])
      match(await host.unitText(SERVICE), /^Alias=memcached.service$/m)
      ok((await host.systemdVersion()) >= 252)
      await host.stop(GUARD)
      await rejects(host.start(GUARD))
      deepEqual((await examineMemcached(run, await readConfig(host))).listeners, [PORT])
      equal(await host.isProcessOf(host.io.process.pid, MEMCACHED), false)
      deepEqual(
        [PORT.host, '192.0.2.1'].map((ip) => host.isOwnAddress(ip)),
        [true, false],
      )
      equal(await host.addressTowards(PORT), PORT.host)
      await rejects(host.assertFree([PORT]))
      await rejects(host.start(SERVICE))
    },
  },
  {
    title: 'a hold spares the given connections, and ends by itself or when it is released',
    async check(host, run) {
      const peer = run.memcachedAt(PORT)
      const hold = { listeners: [PORT], exempt: await peer.openLinks() }
      ok(await host.canHoldPorts([PORT]))
      await host.holdPorts({ ...hold, forMs: WAIT_MS })
      ok(await host.extendHold(WAIT_MS))
      equal(await askPort(host, 300), 'timeout')
      await peer.list([''], () => {})
      equal((await peer.facts()).itemCount, 0)
      await host.releasePorts()
      await host.releasePorts()
      equal(await askPort(host), 'MN')
      await host.holdPorts({ ...hold, forMs: 500 })
      equal(await askPort(host), 'MN')
      equal(await host.extendHold(WAIT_MS), false)
    },
  },
  {
    title: 'the socket does not stop memcached once the hold has ended',
    async check(host) {
      await overrideSocket(host)
      await host.reload()
      await host.holdPorts({ listeners: [PORT], exempt: [], forMs: 1 })
      await holdMemcached(host)
      await sleep(host.io.timers, 100)
      await rejects(host.start(SOCKET))
      equal(await askPort(host), 'MN')
      await removeTemporaries(host)
      equal((await host.units(MEMCACHED))[0].activeState, 'active')
    },
  },
  {
    title:
      'a drop-in counts from the reload, a condition skips a start, and memcached restarts warm',
    async check(host, run) {
      const { peer, warmConfig } = await stageMemcached(run, await readConfig(host))
      await peer.ask([ITEM])
      equal((await peer.ask([ITEM]))[0]?.status, 'conflict')
      await overrideService(
        host,
        MEMCACHED,
        ...STOP_AT_ONCE,
        'ExecStart=',
        `ExecStart=${WRAPPER} ${warmConfig}`,
      )
      deepEqual((await host.units(MEMCACHED))[0].command, [WRAPPER, CONFIG_FILE])
      await host.reload()
      await holdMemcached(host)
      await host.stop(MEMCACHED)
      await host.start(MEMCACHED)
      equal(await activeStates(host, MEMCACHED), 'inactive')
      await awaitMemoryFile(host)
      equal((await host.units(STAGED_MEMCACHED))[0].loadState, 'not-found')
      await host.remove(HOLD_FILE)
      await host.start(MEMCACHED)
      const restarted = run.memcachedAt(PORT)
      await awaitMemcached(host.io, restarted)
      equal((await restarted.ask([{ kind: 'fetch', key: ITEM.key }]))[0]?.flags, ITEM.flags)
      await host.stop(MEMCACHED)
      await removeOverride(host, MEMCACHED)
    },
  },
  {
    title: 'enabling adds the alias, and a client starts the service in place of the staged server',
    async check(host, run) {
      await startStaged(run)
      await host.enable(SERVICE, SOCKET)
      equal((await host.units(MEMCACHED))[0].id, SERVICE)
      await host.start(SOCKET)
      equal(await activeStates(host, STAGED, SERVICE), 'active inactive')
      equal(await askPort(host), 'MN')
      await host.start(SERVICE)
      equal(await activeStates(host, STAGED, SERVICE), 'inactive active')
      equal(await host.stat(STAGED_SOCKET), null)
    },
  },
  {
    title: 'clients wait in the backlog while the service is on its private socket',
    async check(host) {
      await guardPort(host)
      await closePort(host)
      notEqual(await host.stat(STAGED_SOCKET), null)
      equal(await askPort(host, 500), 'timeout')
      equal(await activeStates(host, GUARD), 'active')
    },
  },
  {
    title: 'the guard has reopened the port, and a service outlasts its socket unit and its alias',
    async check(host) {
      equal(await askPort(host), 'MN')
      await until(host, async () => (await host.units(GUARD))[0].loadState === 'not-found')
      await host.stop(SOCKET)
      equal(await askPort(host), 'MN')
      await rejects(host.start(SOCKET))
      await host.disable(SERVICE, SOCKET)
      equal(await activeStates(host, MEMCACHED, SERVICE), 'inactive active')
      await host.stop(SERVICE)
      equal(await askPort(host), 'closed')
    },
  },
  {
    title: 'a failed service is restarted, but an invalid setting closes its socket',
    async check(host) {
      const lock = await host.io.disk.lock(`${DATA_DIRECTORY}/lock`)
      await host.start(SERVICE, 'queued')
      await until(host, async () => (await host.units(SERVICE))[0].restartCount > 0)
      await host.stop(SERVICE)
      await lock?.release()
      await host.writeFile(ENVIRONMENT_FILE, 'RAFTCACHED_WHEN_FULL=invalid\n')
      await rejects(host.restart(SERVICE))
      await until(
        host,
        async () => (await activeStates(host, SERVICE, SOCKET)) === 'failed inactive',
      )
      await host.syncUnits()
    },
  },
  {
    title: 'a reboot empties /run, and starts an empty memcached once the alias is gone',
    isAfterReboot: true,
    async check(host, run) {
      equal(await host.stat(WORK_DIRECTORY), null)
      deepEqual(await host.list(DIRECTORY), ['durable'])
      deepEqual((await host.units(SERVICE))[0].environmentFiles, [ENVIRONMENT_FILE])
      equal((await run.askStats(run.memcachedAt(PORT), '')).get('curr_items'), '0')
      equal(await activeStates(host, MEMCACHED, SERVICE, SOCKET), 'active inactive inactive')
    },
  },
]

export async function checkContractCase({ check }: ContractCase, host: ServiceHost): Promise<void> {
  const ignore = async (): Promise<void> => {}
  const { signal } = new AbortController()
  const run = new ProcedureRun(host, {
    signal,
    say: ignore,
    note: ignore,
    warn: ignore,
    choose: async (_, [first]) => first,
    askSecret: async () => '',
    confirm: ignore,
  })
  await check(host, run).finally(() => run.closeAll())
}

async function activeStates(host: ServiceHost, ...units: string[]): Promise<string> {
  return (await host.units(...units)).map(({ activeState }) => activeState).join(' ')
}

async function until({ io }: ServiceHost, holds: () => Promise<boolean>): Promise<void> {
  const endMs = io.clock.monotonicMs() + WAIT_MS
  while (!(await holds())) {
    ok(io.clock.monotonicMs() < endMs, `it never holds that ${holds}`)
    await sleep(io.timers, POLL_MS)
  }
}

/** @returns `MN`, `closed` or `timeout`. */
function askPort({ io }: ServiceHost, timeoutMs = WAIT_MS): Promise<string> {
  return new Promise((resolve) => {
    let received = ''
    const finish = (reply: string): void => {
      resolve(reply)
      timer.cancel()
      stream.destroy()
    }
    const timer = io.timers.after(timeoutMs, () => finish('timeout'))
    const stream = io.network.connect(PORT, {
      onData: (chunk) => {
        received += chunk.toString()
        if (received.endsWith('\n')) finish(received.trim())
      },
      onEnd: () => finish('closed'),
      onClose: () => finish('closed'),
    })
    stream.write('mn\r\n')
  })
}
