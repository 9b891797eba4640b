/** Every command and flag in a message exists, and suits the kind of server that the message is about. */

import { expect, test } from 'vitest'
import { diagnoseSelf } from '../../src/admin/monitor.ts'
import { overviewOf } from '../../src/admin/overview.ts'
import { PROBLEMS } from '../../src/admin/problems.ts'
import { drawScreen } from '../../src/admin/status-screen.ts'
import { withResolvedHosts } from '../../src/client/reachable-members.ts'
import { verdictOf } from '../../src/http/dashboard/verdict.ts'
import { renderAdvice, SERVER_KINDS, type ServerKind } from '../../src/options/advice.ts'
import { SERVICE_COMMANDS } from '../../src/options/row.ts'
import { optionsOf } from '../../src/options/table.ts'
import { noted } from '../../src/protocol/cluster/conditions.ts'
import type { ClusterStatus, MemberStatus } from '../../src/protocol/cluster/status.ts'
import { lostServerStatuses } from '../../src/server/members/losses.ts'
import { assertStandalone } from '../../src/server/standalone.ts'
import { COMMAND_NAMES, messageFaults } from '../support/advice/message-check.ts'
import { productStrings, stringsInCode } from '../support/advice/source-strings.ts'
import { member, observation, status } from '../support/bin/sightings.ts'

const SERVERS = ['serve', 'addsrv']
const STARTED_BY: Readonly<Record<ServerKind, readonly string[]>> = {
  standalone: ['serve'],
  token: ['serve'],
  peers: ['serve'],
  dedicated: SERVERS,
}

/** The commands that must take the lone flags in a file's messages. The first match applies. */
const READERS: readonly (readonly [RegExp, readonly string[]])[] = [
  // Its advice is checked for each kind, below.
  [/^src\/admin\/problems/, []],
  [/^src\/admin\/lost-shard/, ['recover']],
  [/^src\/admin\/store-view/, ['invite']],
  [/^src\/protocol\/cluster\/(unprotected-keys|lost-protection)/, ['config']],
  [/^src\/http\/dashboard\/server-flag|^bin\/store\/up\/text/, ['status']],
  // Only `serve` has a volatile cache.
  [/^src\/(admin\/memory-problems|server\/replica\/admin|protocol\/cluster\/settings)/, ['serve']],
  [/^src\/server\/discovery\/token\/peer-address/, ['invite', 'join']],
  [/^src\/server\/(standalone|discovery\/(token|peer-list)|log\/directory-marks)/, ['serve']],
  [/^src\/(admin|auth|http|page|protocol|server)\//, SERVERS],
  [/^src\/options\/(memcached|config-file|prefixes)/, ['serve']],
  [/^src\/lb\//, ['addlb']],
  [/^src\/proxy\//, ['proxy']],
  [/^bin\/lib\/(service\.|run-server|data-errors|memory-limit|reachability)/, SERVERS],
  [/^src\/procedures\/invite/, ['invite']],
  [/^src\/procedures\/leave/, ['leave']],
  ...COMMAND_NAMES.map((name) => [new RegExp(`^bin/(store/)?${name}[./]`), [name]] as const),
]

/** Shell scripts, and constants of the wire and disk formats. */
const NO_MESSAGES =
  /^bin\/store\/completion\/scripts|^src\/(io\/stand-in|auth\/cluster-keys|protocol\/cluster\/tunnel)/
/** A single word is an argument for a program. The other string is the header of a file. */
const NO_MESSAGE = /^\S*$|^raftcached copy 1$/

/** `serve --cluster` refuses `--join` and `--cluster-key`. */
const NOT_FOR_TOKEN = /addlb|addsrv|--lb|--join|--cluster-key|load balancer|add a shard/

test('the parsers accept every command and flag in the strings of src and bin', () => {
  const messages = productStrings().filter(
    ({ file, text }) => !NO_MESSAGES.test(file) && !NO_MESSAGE.test(text),
  )
  expect(messages.filter(({ text }) => text.includes('raftcached ')).length).toBeGreaterThan(150)
  const faults = messages.flatMap(({ file, text }) => {
    const readers = READERS.find(([pattern]) => pattern.test(file))?.[1]
    return messageFaults(text, readers).map((fault) => `${file}: ${fault}`)
  })
  expect(faults).toEqual([])
})

test.each([
  ["'copy them with raftcached import'", 'unknown command import'],
  ["'see raftcached client inport'", 'unknown command inport'],
  ["subcommand('serve', '--lbport', port)", 'unknown option --lbport'],
  ["'run raftcached status --wacth there'", 'unknown option --wacth'],
  ["'run raftcached config when-ful evict'", 'Allowed choices'],
  ["'run raftcached serve -p 70000'", 'is invalid'],
  ["'run raftcached recover there'", 'missing data'],
  ["'check --advertise-sip'", 'serve rejects --advertise-sip'],
  ["'raise -m'", 'addsrv rejects -m'],
])('the check detects %s', (source, fault) => {
  const faults = stringsInCode(source).flatMap((text) => messageFaults(text, SERVERS))
  expect(faults).toContainEqual(expect.stringContaining(fault))
})

test.each(SERVICE_COMMANDS)(
  'the help of each option of %s names only flags that it takes',
  (command) => {
    const texts = optionsOf(command).flatMap(({ help }) => help ?? [])
    expect(texts.flatMap((text) => messageFaults(text, [command]))).toEqual([])
  },
)

test.each(SERVER_KINDS)('the advice on every problem suits a %s server', (kind) => {
  for (const [code, problem] of Object.entries(PROBLEMS)) {
    if (problem.kind === 'balancer' && kind !== 'dedicated') continue
    const text = renderAdvice(problem.advice, kind)
    expect.soft(messageFaults(text, STARTED_BY[kind]), code).toEqual([])
    if (kind === 'peers') expect.soft(text, code).not.toMatch(/token/i)
    if (kind === 'token') expect.soft(text, code).not.toMatch(NOT_FOR_TOKEN)
  }
})

function machine(at: number, overrides: Partial<MemberStatus> = {}): MemberStatus {
  return member(at, { cip: '127.0.0.1', cport: 11_211, sip: `10.0.0.${at}`, ...overrides })
}

const DEAD = { alive: false }
const FULL = noted([{ code: 'diskFull', text: 'out of disk space' }])
const LOST = { ...machine(4), removedMs: 0, clusterSize: 4 }
const CONFIG = { members: [machine(1), machine(2), machine(3)], floor: 3, lineage: [1] }

test.each<[string, Partial<ClusterStatus>]>([
  ['serverUnreachable', { members: [machine(1), machine(2), machine(3, DEAD)] }],
  ['noQuorum', { leader: null, members: [machine(1), machine(2, DEAD), machine(3, DEAD)] }],
  ['diskFull', { members: [machine(1), machine(2), machine(3, FULL)] }],
  ['twoVoters', { members: [machine(1), machine(2)] }],
  ['oneDisk', { isSingle: true, members: [machine(1), machine(2, { voter: false })] }],
  ['noCluster', { cluster: null, leader: null, members: [] }],
  ['serverLost', { lostServers: lostServerStatuses({ ...CONFIG, lost: [LOST] }, 1, true) }],
])(
  '%s in a token cluster: no output names a load balancer or a loopback address',
  (code, state) => {
    const own = status({ hasToken: true, server: '00000001', members: CONFIG.members, ...state })
    const logged = diagnoseSelf({ status: () => own, statsReply: () => 'STAT pid 1' })
    expect(logged.map((problem) => problem.code)).toContain(code)
    const asked = { host: '127.0.0.1', port: 11_211 }
    const reply = { lines: [], asked, isLocal: true, localHost: asked.host }
    const seen = observation({ status: withResolvedHosts(own, reply), balancers: [] })
    const overview = overviewOf(seen)
    const output = JSON.stringify([logged, overview, drawScreen(overview), verdictOf(seen)])
    expect(output).not.toMatch(NOT_FOR_TOKEN)
    expect(output).not.toContain('127.0.0.1')
    for (const { text, advice } of [...logged, ...overview.problems]) {
      expect(messageFaults(`${text}. ${advice}`, STARTED_BY.token)).toEqual([])
    }
  },
)

test("a member's directory that is served alone gets the advice for its cluster", () => {
  const { lineage: _lineage, ...dedicated } = CONFIG
  expect(() => assertStandalone('data', '00000001', CONFIG, false)).toThrow(/alone: add --cluster/)
  expect(() => assertStandalone('data', '00000001', dedicated, false)).toThrow(/raftcached addsrv/)
})
