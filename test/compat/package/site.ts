/** A Debian machine with the .deb at hand, and an application that requires memcached (application.pl). */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect } from 'vitest'
import { makeDirectory } from '../../support/processes.ts'
import { buildPackages, buildReleasedDeb } from './build.ts'
import type { DebianMachine } from './debian.ts'

const APPLICATION = `[Unit]
Requires=memcached.service
After=memcached.service
[Service]
ExecStart=perl /root/application.pl write
[Install]
WantedBy=multi-user.target`

/** @param releases The commits whose packages are at hand too. */
export function useSite<T extends DebianMachine>(
  Machine: new (directory: string) => T,
  sessionCount: number,
  releases: readonly string[] = [],
) {
  const directory = makeDirectory()
  const guest = new Machine(directory)
  /** The reported times in which a write may be lost, in Unix milliseconds. */
  const windows: [number, number][] = []

  const propertyOf = (unit: string, name: string) =>
    guest.run(`systemctl show --value -p ${name} ${unit}`)
  const pids = () => propertyOf('memcached application', 'MainPID')
  const stats = () =>
    guest.run(`exec 3<>/dev/tcp/127.0.0.1/11211; printf 'stats\\r\\n' >&3; sed '/^END/q' <&3`)
  const server = async () =>
    (await stats()).includes('store_version') ? 'raftcached' : 'memcached'
  const switchWith = async (flags: string) =>
    noteWindow(await guest.run(`umask 077; raftcached takeover --yes ${flags}`))
  const noteWindow = (output: string) => {
    expect(output).toMatch(/The port was closed for at most [\d.]+ s/)
    for (const [, from = '', to = ''] of output.matchAll(/(?:Writes|keys) from (\S+) to (\S+) /g))
      windows.push([Date.parse(from), Date.parse(to)])
    return output
  }
  const expectSessionsIn = async (expected: string) => {
    expect(await server()).toBe(expected)
    expect(await propertyOf('application', 'ActiveState')).toBe('active')
    const lost = (await guest.run('perl /root/application.pl lost')).split('\n').filter(Boolean)
    const unexplained = lost.filter((line) => {
      const [, began = 0, ended = 0] = line.split(' ').map(Number)
      return !windows.some(([from, to]) => ended >= from && began <= to)
    })
    expect(unexplained).toEqual([])
  }
  const expectRefusal = async (flags: string, message: RegExp) => {
    const before = await pids()
    const { status, output } = await guest.try(`raftcached takeover --yes ${flags}`)
    expect([status, output]).toEqual([1, expect.stringMatching(message)])
    expect(await pids()).toBe(before)
  }

  beforeAll(async () => {
    const { deb } = await buildPackages()
    const files = [deb, join(import.meta.dirname, 'application.pl')]
    for (const commit of releases) files.push(await buildReleasedDeb(commit))
    await guest.build(files)
    await guest.start()
    await guest.run(`echo '${APPLICATION}' > /etc/systemd/system/application.service
      echo '-c 2000' >> /etc/memcached.conf
      perl /root/application.pl fill ${sessionCount}
      systemctl enable --now application`)
  }, 1_200_000)

  afterAll(async () => {
    await guest.kill()
    rmSync(directory, { recursive: true })
  })

  return {
    guest,
    windows,
    propertyOf,
    pids,
    stats,
    switchWith,
    noteWindow,
    expectSessionsIn,
    expectRefusal,
  }
}
