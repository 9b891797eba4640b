/** Fresh machines on a bridge for each test. They have sessions, but no application. */
import { rm } from 'node:fs/promises'
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { makeDirectory } from '../../support/processes.ts'
import { BridgedMachine } from './bridged-machine.ts'
import { buildPackages, buildReleasedDeb } from './build.ts'
import { Container } from './container.ts'
import type { System } from './debian.ts'
import { Bridge } from './network.ts'

const FILE_SYSTEMS_MS = 1_200_000
const SESSION_COUNT = 30

/** Stands in for systemctl, and kills its caller after the first call at which a condition holds. */
const KILLING_SYSTEMCTL = `#!/bin/sh
PATH=/usr/bin
systemctl "$@"; status=$?
if eval "$CONDITION"; then kill -9 $PPID; fi
exit $status`

export class FleetMachine extends BridgedMachine {
  /** @returns the replies to memcached requests. */
  ask(...lines: string[]): Promise<string> {
    return this.run(`exec 3<>/dev/tcp/127.0.0.1/11211
      printf '${[...lines, 'quit', ''].join('\\r\\n')}' >&3; timeout 10 cat <&3`)
  }

  get #sessions(): string[] {
    return Array.from({ length: SESSION_COUNT }, (_, at) => `memc.sess.key.${this.name}user${at}`)
  }

  logIn(): Promise<string> {
    return this.ask(...this.#sessions.flatMap((key) => [`set ${key} 0 86400 1`, 'x']))
  }

  /** @param homes The machines at which the users have logged in. */
  async expectSessions(server: 'memcached' | 'raftcached', homes: FleetMachine[]): Promise<void> {
    const keys = homes.flatMap((home) => home.#sessions)
    const replies = await this.ask(`get ${keys.join(' ')}`, 'stats')
    expect(replies.includes('store_version') ? 'raftcached' : 'memcached').toBe(server)
    expect(replies.match(/(?<=^VALUE )\S+/gm)).toEqual(keys)
  }

  /** @returns the token. */
  invite(): Promise<string> {
    return this.run('raftcached invite 2>/root/notes || { cat /root/notes; false; }')
  }

  async joinTo(member: FleetMachine): Promise<string> {
    return this.run(`raftcached join ${await member.invite()}`)
  }

  /** @param condition A shell command. */
  async runAndKill(command: string, condition: string): Promise<void> {
    const output = await this.run(`mkdir -p /root/bin; cd /root/bin
      echo '${KILLING_SYSTEMCTL}' > systemctl; chmod +x systemctl
      CONDITION='${condition}' PATH=/root/bin:$PATH ${command} || echo status $?`)
    expect(output).toMatch(/status 137$/)
  }
}

/**
 * @param releases The commits whose packages the machines can have.
 * @returns a function that boots the test's next machine, by default with the current package.
 */
export function useFleet(
  releases: readonly string[] = [],
  system?: System,
): (release?: string) => Promise<FleetMachine> {
  let directory: string
  let image: Container
  let bridge: Bridge
  let count = 0

  beforeAll(async () => {
    directory = makeDirectory()
    bridge = new Bridge()
    await bridge.create()
    const files = Object.values(await buildPackages())
    for (const commit of releases) files.push(await buildReleasedDeb(commit))
    image = new Container(directory)
    await image.build(files, system)
  }, FILE_SYSTEMS_MS)

  afterAll(async () => {
    bridge.close()
    await rm(directory, { recursive: true })
  }, FILE_SYSTEMS_MS)

  return async (release) => {
    const machine = new FleetMachine(directory, bridge, ++count)
    onTestFinished(async () => {
      await machine.kill()
      machine.network.close()
      await rm(machine.root, { recursive: true })
    }, FILE_SYSTEMS_MS)
    await machine.install(image, release && `${release}.deb`)
    await eventually('the logins', () => machine.logIn())
    return machine
  }
}

export async function formFleet(first: FleetMachine, ...others: FleetMachine[]): Promise<void> {
  await first.run('raftcached takeover --yes')
  const token = await first.invite()
  for (const machine of others) await machine.run(`raftcached join ${token}`)
}
