/**
 * The life of a token cluster on machines with systemd and the .deb, under a PHP site. Each test
 * continues from the state that the previous one has left. Times and sizes are printed, not asserted.
 */
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { Overview } from '../../../src/admin/overview.ts'
import { eventually } from '../../support/eventually.ts'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { makeDirectory } from '../../support/processes.ts'
import { ROOT } from '../../support/root.ts'
import { canBootWith } from './debian.ts'
import { Bridge } from './network.ts'
import { closedPeriodIn } from './switch-report.ts'
import { Visitors } from './visitors.ts'
import { buildImage, WebMachine } from './web-machine.ts'

const SLOW = { timeout: 600_000 }
/** Long enough for a dead member to be replaced. */
const SETTLE_MS = 60_000
/** Building a Debian system can take minutes. */
const FILE_SYSTEMS_MS = 1_200_000
const TOKEN_FILE = '/etc/raftcached/cluster.token'
const ONE_MAY_FAIL = /3 machines, and can survive 1 dead machine.\nNext: .*$/
const LEARNER_MAY_FAIL =
  /2 machines, and cannot survive a dead machine.\nDo not reboot .*\nNext: .*$/

if (HAS_LONG_TESTS) describe.skipIf(!canBootWith('systemd-nspawn'))('three machines', defineTests)

function defineTests() {
  const visitors = new Visitors()
  let directory: string
  let bridge: Bridge
  let web1: WebMachine
  let web2: WebMachine
  let web3: WebMachine
  let web4: WebMachine

  beforeAll(async () => {
    directory = makeDirectory()
    bridge = new Bridge()
    web1 = new WebMachine(directory, bridge, 1)
    web2 = new WebMachine(directory, bridge, 2)
    web3 = new WebMachine(directory, bridge, 3)
    web4 = new WebMachine(directory, bridge, 4)
    await bridge.create()
    const image = await buildImage(directory)
    for (const machine of [web1, web2, web3, web4]) {
      await machine.install(image)
      for (let count = 0; count < 20; count++) await visitors.add(machine)
    }
  }, FILE_SYSTEMS_MS)

  afterAll(async () => {
    const machines = [web1, web2, web3, web4]
    await Promise.allSettled(machines.map((machine) => visitors.kill(machine)))
    for (const { network } of machines) network.close()
    bridge.close()
    rmSync(directory, { recursive: true })
  }, FILE_SYSTEMS_MS)

  const expectSessions = async (machines?: WebMachine[]) =>
    expect(await visitors.check(machines)).toEqual([])
  /** Only a switch from memcached may fail pages, and only when it says so. */
  const switchWith = async (machine: WebMachine, script: string) => {
    const output = await machine.run(`umask 077; ${script}`)
    const closed = closedPeriodIn(output)
    if (closed) visitors.excuse({ machine, ...closed })
    return output
  }
  const joinTo = async (member: WebMachine, machine: WebMachine) => {
    const output = await switchWith(machine, `raftcached join ${await invite(member)}`)
    visitors.share(machine)
    await machine.run('systemctl is-active site')
    visitors.open(machine)
    return output
  }
  const leave = async (machine: WebMachine) => {
    await visitors.drain(machine)
    return machine.run('raftcached leave')
  }
  const killAndRestart = async (machine: WebMachine) => {
    visitors.longestPageMs = 0
    await visitors.kill(machine)
    await expectSessions()
    console.log(`longest page after the death of ${machine.name}: ${visitors.longestPageMs} ms`)
    await machine.start()
    visitors.open(machine)
    await awaitVoters(machine, 3)
    await expectSessions()
  }

  test('two machines are taken over', SLOW, async () => {
    visitors.open(web1, web2, web3)
    for (const machine of [web1, web3]) await switchWith(machine, 'raftcached takeover --yes')
    await expectSessions()
  })

  test('invite refuses a name for 127.0.1.1, and asks which address to use', SLOW, async () => {
    await expectRefusal(web1, 'invite --address web1', /web1 resolves to .* 127\.0\.1\.1/)
    await web1.network.ip('address add 10.0.1.1/24 dev eth0')
    await expectRefusal(web1, 'invite', /several addresses .* --address/)
    await web1.network.ip('address del 10.0.1.1/24 dev eth0')
  })

  test('invite prints the token alone, and no page fails', SLOW, async () => {
    const token = await invite(web1)
    expect(token).toMatch(/^raftcached1_\S+$/)
    expect(await invite(web1)).toBe(token)
    visitors.share(web1)
    await expectSessions()
  })

  test('join refuses a cut token, a name for 127.0.1.1 and a smaller -m', SLOW, async () => {
    const command = `join ${await invite(web1)}`
    await expectRefusal(web2, command.slice(0, -20), /the token is incomplete/)
    await expectRefusal(web2, `${command} --address web2`, /web2 resolves to .* 127\.0\.1\.1/)
    await web2.run("sed -i 's/^-m 64/-m 32/' /etc/memcached.conf")
    await expectRefusal(web2, command, /set -m 64 in \/etc\/memcached.conf/)
    await web2.run("sed -i 's/^-m 32/-m 64/' /etc/memcached.conf")
    await expectSessions()
  })

  test('join names the blocked transport and its direction', SLOW, async () => {
    const command = `join ${await invite(web1)}`
    // A gateway that does not exist drops packets silently, like a firewall.
    for (const { network } of [web1, web2])
      await network.ip(
        'neighbor add 10.0.0.9 lladdr 02:00:00:00:00:09 dev eth0',
        'route add default via 10.0.0.9 table 9',
      )
    for (const transport of ['TCP', 'UDP']) {
      for (const [from, to] of [
        [web1, web2],
        [web2, web1],
      ] as const) {
        const rule = `to ${to.address} ipproto ${transport === 'TCP' ? 6 : 17} dport 6001 table 9`
        await from.network.ip(`rule add ${rule}`)
        const message = new RegExp(`${transport} from .* to ${to.address}:6001 is blocked`)
        await expectRefusal(web2, command, message).finally(() =>
          from.network.ip(`rule del ${rule}`),
        )
      }
    }
    await expectSessions()
  })

  test('an invite on a second machine is named, and its token is foreign', SLOW, async () => {
    const foreign = await invite(web3)
    await expectRefusal(web3, `join ${await invite(web1)}`, /another cluster.*raftcached leave/)
    await web3.run('raftcached leave')
    await invite(web3)
    await expectRefusal(web2, `join ${foreign}`, /refuses the token/)
    expect(await web3.run('raftcached leave')).toContain('single server')
    await expectSessions()
  })

  test('a join from memcached is killed, and brings the sessions when repeated', SLOW, async () => {
    await web2.run(`raftcached join ${await invite(web1)} &
      until [ -e /etc/raftcached/memcached.conf.applied ]; do kill -0 $!; sleep 0.01; done; kill -9 $!`)
    await expectSessions()
    expect(await joinTo(web1, web2)).toMatch(LEARNER_MAY_FAIL)
    await expectSessions()
  })

  test('the first of two machines serves without the second', SLOW, async () => {
    await visitors.kill(web2)
    await expectSessions()
    await web2.start()
    visitors.open(web2)
    await expectSessions()
  })

  test('a join from a server is interrupted, and loses nothing when repeated', SLOW, async () => {
    const { status, output } = await web3.try(`raftcached join ${await invite(web2)} &
      until grep -q ^Copying /proc/$$/fd/1; do kill -0 $!; sleep 0.01; done; kill $!; wait $!`)
    expect([status, output]).toEqual([
      1,
      expect.stringMatching(/interrupted: run the same command/),
    ])
    await expectSessions([web3])
    // After a kill in the last pass, the server returns to its port by itself.
    await web3.run(`raftcached join ${await invite(web2)} &
      until [ -e /run/raftcached-serve/staged.sock ]; do kill -0 $!; sleep 0.01; done; kill -9 $!`)
    await expectSessions([web3])
    const repeated = await joinTo(web2, web3)
    expect(repeated).toMatch(ONE_MAY_FAIL)
    expect(repeated).not.toContain('may be lost')
    await web3.run('ls /var/lib/raftcached-serve/before-join-*/identity')
    await expectSessions()
  })

  test('a second join changes nothing, and the commands work everywhere', SLOW, async () => {
    for (const machine of [web1, web2, web3]) {
      const before = await stateOf(machine)
      expect(await machine.run(`echo ${await invite(web1)} | raftcached join`)).toMatch(
        /^This machine is already a member/,
      )
      expect(await stateOf(machine)).toBe(before)
      await machine.run(`raftcached status --check; raftcached usage
        raftcached config keep --add ${machine.name}:; raftcached backup /root/backup
        php -r 'exit(file_get_contents("http://127.0.0.1:12211/") ? 0 : 1);'`)
    }
    await expectSessions()
  })

  test('a fourth host without the token reads nothing and changes nothing', SLOW, async () => {
    await web1.run('raftcached client set web1:note private')
    for (const machine of [web1, web2, web3]) {
      const { address } = machine
      const open = await machine.run(`ss -Hltun | awk '$5 !~ /^127/ { print $1, $5 }' | sort`)
      expect(open).toBe(`tcp ${address}:6001\nudp ${address}:6001`)
      const replies = await web4.run(`for to in {tcp,udp}/${address}/{6001,11211,12211}; do
          for request in 'get web1:note' 'delete web1:note' 'GET / HTTP/1.0'; do
            (exec 3<>/dev/$to; printf '%s\\r\\n\\r\\n' "$request" >&3; timeout 1 cat <&3) 2>/dev/null &
          done
        done; wait`)
      // A TLS alert has no text.
      expect(replies).not.toMatch(/\w{2}/)
      expect((await web4.try(`raftcached status --server ${address}:6001`)).status).toBe(1)
    }
    expect(await web1.run('raftcached client get web1:note')).toBe('web1:note private')
    await expectSessions()
  })

  test('each machine dies in turn', SLOW, async () => {
    for (const machine of [web1, web2, web3]) await killAndRestart(machine)
  })

  test('all machines reboot', SLOW, async () => {
    const machines = [web1, web2, web3]
    await visitors.drain(...machines)
    await Promise.all(machines.map((machine) => machine.powerOff()))
    await web3.start()
    await web2.start()
    visitors.open(web2, web3)
    await expectSessions()
    await web1.start()
    visitors.open(web1)
    await awaitVoters(web1, 3)
    await expectSessions()
  })

  test('a machine with a wiped disk joins again by itself', SLOW, async () => {
    await visitors.kill(web1)
    rmSync(join(web1.root, 'var/lib/raftcached-serve'), { recursive: true })
    await web1.start()
    visitors.open(web1)
    const warning = await eventually('the warning', async () =>
      (await statusOf(web1)).problems.find(({ code }) => code === 'startedEmpty'),
    )
    await web1.run(warning.text.replace(/.* end this warning with sudo /, ''))
    await awaitVoters(web1, 3)
    await expectSessions()
  })

  test('a rolling upgrade and a key rotation fail no page', SLOW, async () => {
    const machines = [web1, web2, web3]
    for (const machine of machines) {
      await machine.run('dpkg -i /root/raftcached_*.deb')
      await awaitVoters(machine, 3)
    }
    const token = await invite(web1)
    const keyLists = async () => (await statusOf(web1)).gates.map(({ gate }) => gate.keys.join())
    const [oldId] = await keyLists()
    const [, newId] = (await web1.run(`raftcached keygen ${TOKEN_FILE}`)).split(' ')
    const distribute = async (edit: string, ids: string) => {
      const text = await web1.run(`sed -i '${edit}' ${TOKEN_FILE}; cat ${TOKEN_FILE}`)
      for (const machine of [web2, web3]) await machine.run(`echo '${text}' > ${TOKEN_FILE}`)
      await expect.poll(keyLists, { timeout: SETTLE_MS }).toEqual([ids, ids, ids])
    }
    await distribute('', `${oldId},${newId}`)
    await distribute('2{h;d};3G', `${newId},${oldId}`)
    await distribute('3d', `${newId}`)
    await expectRefusal(web4, `join ${token}`, /has an old key/)
    await expectSessions()
  })

  test('a machine at a new address replaces a dead one', SLOW, async () => {
    visitors.open(web4)
    await visitors.kill(web1)
    expect(await joinTo(web2, web4)).toMatch(ONE_MAY_FAIL)
    await awaitVoters(web4, 3)
    await expectSessions()
  })

  test('an undo leaves with the sessions, and a later join undoes no logout', SLOW, async () => {
    await visitors.drain(web2, web3, web4)
    expect(await web3.run('raftcached takeover --undo --yes')).toMatch(/left its cluster/)
    await expectSessions([web3])
    visitors.open(web2, web4)
    await expectSessions()
    expect(await joinTo(web2, web3)).toMatch(/not copied/)
    await awaitVoters(web3, 3)
    await expectSessions()
  })

  test('the removal of the package leaves the cluster', SLOW, async () => {
    await visitors.drain(web4)
    expect(await web4.run('dpkg -r raftcached')).toContain('The cluster has 2 machines')
    await web4.run(`test ! -e ${TOKEN_FILE}; dpkg -i /root/raftcached_*.deb`)
    expect(await joinTo(web2, web4)).toMatch(ONE_MAY_FAIL)
    await expectSessions()
  })

  test('so it does on a machine without memcached', SLOW, async () => {
    await visitors.drain(web4)
    await web4.run('dpkg -r memcached; systemctl start raftcached-serve site')
    expect(await web4.run('dpkg -r raftcached')).toContain('The cluster has 2 machines')
    await web4.run(`test ! -e ${TOKEN_FILE}; dpkg -i /root/raftcached_*.deb`)
    expect(await joinTo(web2, web4)).toMatch(ONE_MAY_FAIL)
    await expectSessions()
  })

  test("the guide's commands recover from the loss of two machines", SLOW, async () => {
    // A recovery may lose the latest writes.
    await visitors.drain(web2, web3, web4)
    await expectSessions([web2])
    await Promise.all([web3.kill(), web4.kill()])
    await eventually('no leader', async () => (await statusOf(web2)).leader === null)
    await expectRefusal(web2, 'leave', /no majority.*raftcached recover/)
    const guide = readFileSync(join(ROOT, 'docs/guides/recover.md'), 'utf8')
    const [, commands] = /## A majority is lost.*?```sh manual\n(.*?)```/s.exec(guide) ?? []
    await web2.run(`sudo() { "$@"; }\n${commands}systemctl is-active site`)
    visitors.open(web2)
    await expectSessions()
  })

  test('the lost machines stop when they return, and join again', SLOW, async () => {
    for (const machine of [web3, web4]) {
      await machine.start()
      await eventually('the stop', () => machine.run('systemctl is-failed raftcached-serve'))
      expect(await machine.run('journalctl -b -o cat -u raftcached-serve')).toContain(
        'has been recovered',
      )
      await machine.run(`raftcached join ${await invite(web2)}; systemctl start site`)
      visitors.open(machine)
    }
    await awaitVoters(web2, 3)
    await expectSessions()
  })

  test('the machines leave down to one, beginning with the leader', SLOW, async () => {
    expect(await leave(web2)).toMatch(LEARNER_MAY_FAIL)
    await expectSessions()
    expect(await leave(web4)).toMatch(/1 machine, and cannot survive a dead machine/)
    expect(await web3.run('raftcached leave')).toContain('single server')
    expect(await web3.run('ss -Hltun sport 6001')).toBe('')
    for (const machine of [web2, web4])
      expect(await machine.run("systemctl list-units --no-legend 'raftcached-serve*'")).toBe('')
    await expectSessions()
  })

  test('machines that have left join a cluster with 100,000 sessions', SLOW, async () => {
    await visitors.drain(web3)
    await printFootprint(web3, 'standalone server')
    for (const machine of [web2, web4]) await joinTo(web3, machine)
    await visitors.drain(web2, web4)
    await printFootprint(web3, 'member')
    await leave(web4)
    await web3.run(`exec 3<>/dev/tcp/127.0.0.1/11211
      perl -e 'printf "set memc.sess.key.%026d 0 86400 200\\r\\n%200d\\r\\n", $_, $_ for 1..100000' >&3 &
      [ $(head -n 100000 <&3 | grep -c ^STORED) = 100000 ]`)
    visitors.open(web2, web3)
    const token = await invite(web3)
    const fromMs = Date.now()
    expect(await web4.run(`raftcached join ${token}`)).toMatch(ONE_MAY_FAIL)
    console.log(`join with 100,000 sessions: ${Date.now() - fromMs} ms`)
    visitors.open(web4)
    const { members, leader } = await statusOf(web3)
    const { sip } = members.find(({ id }) => id === leader) ?? {}
    await killAndRestart([web2, web4].find(({ address }) => address === sip) ?? web3)
  })

  test('remove takes a dead machine out', SLOW, async () => {
    const { id } = (await statusOf(web3)).members.find(({ sip }) => sip === web4.address) ?? {}
    await visitors.kill(web4)
    await expectSessions()
    expect(await web3.run(`raftcached status; raftcached remove ${id}`)).toMatch(LEARNER_MAY_FAIL)
    await expectSessions()
  })
}

async function invite(machine: WebMachine): Promise<string> {
  expect(await machine.run('umask 077; raftcached invite > /root/token')).toContain('dead machine')
  return machine.run('cat /root/token')
}

async function statusOf(machine: WebMachine): Promise<Overview> {
  return JSON.parse((await machine.try('raftcached status --json')).output)
}

/** The processes and the settings. */
function stateOf(machine: WebMachine): Promise<string> {
  return machine.run(`systemctl show -p Id,MainPID memcached site
    ls /etc/raftcached; cksum /etc/raftcached/serve.env`)
}

async function expectRefusal(machine: WebMachine, command: string, message: RegExp) {
  const before = await stateOf(machine)
  const { status, output } = await machine.try(`raftcached ${command} > /dev/null`)
  expect([status, ...output.split('\n')]).toEqual([1, expect.stringMatching(message)])
  expect(output).toMatch(/^raftcached \w+: /)
  expect(await stateOf(machine)).toBe(before)
}

async function awaitVoters(machine: WebMachine, count: number): Promise<void> {
  const isSettled = async () => {
    const { members } = await statusOf(machine)
    await machine.run('raftcached status --check')
    return members.length === count && members.every(({ voter, alive }) => voter && alive)
  }
  await eventually(`${count} voters`, isSettled, SETTLE_MS)
}

/** The restart makes the figures independent of earlier traffic. */
async function printFootprint(machine: WebMachine, what: string): Promise<void> {
  const sizes = await machine.run(`systemctl restart raftcached-serve; sleep 10
    for pid in $(cat /sys/fs/cgroup/system.slice/raftcached-serve.service/cgroup.procs); do
      awk '/^VmRSS/ { printf "%.1f MiB\\n", $2 / 1024 }' /proc/$pid/status
    done`)
  const lines = sizes.split('\n')
  console.log(`idle ${what}: processes ${lines.length}, resident ${lines.join(' + ')}`)
}
