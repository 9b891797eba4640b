/** The situations in which the procedures are tested, and the lasting faults that make them roll back. */
import type { Variables } from '../../../../src/options/parser.ts'
import type { ProcedureName } from '../../../../src/procedures/journal.ts'
import { MEMCACHED, SERVICE, SOCKET } from '../../../../src/procedures/names.ts'

export const NEW_PEER_PORT = 6_101

export const OBSTACLES = {
  'the socket': (unit) => unit === SOCKET,
  'the service': (unit) => unit === SERVICE,
  'a member': (unit, variables) => unit === SERVICE && Boolean(variables.RAFTCACHED_CLUSTER),
  'a moved member': (_, variables) => variables.RAFTCACHED_SPORT === `${NEW_PEER_PORT}`,
  memcached: (unit) => unit === MEMCACHED,
} satisfies Record<string, (unit: string, variables: Variables) => boolean>

/** What cannot start. */
export type Obstacle = keyof typeof OBSTACLES

export interface ProcedureScenario {
  readonly procedure: ProcedureName
  /** What runs on the machine at first. */
  readonly from: 'nothing' | 'memcached' | 'standalone' | 'follower' | 'leader' | 'outdated key'
  /** How many other machines are members. */
  readonly otherCount: number
  /** Whether the command has `--address`, with a new port. */
  readonly moves?: boolean
  /** How long memcached takes to list its keys. */
  readonly listingMs?: number
  readonly lacksFirewall?: boolean
  readonly obstacles?: readonly Obstacle[]
}

const ROWS = {
  takeover: {
    procedure: 'takeover',
    from: 'memcached',
    otherCount: 0,
    obstacles: ['the socket', 'the service'],
  },
  'takeover of a large cache': {
    procedure: 'takeover',
    from: 'memcached',
    otherCount: 0,
    listingMs: 700,
  },
  'takeover without nftables': {
    procedure: 'takeover',
    from: 'memcached',
    otherCount: 0,
    lacksFirewall: true,
  },
  'undo of a standalone server': {
    procedure: 'undo',
    from: 'standalone',
    otherCount: 0,
    obstacles: ['memcached'],
  },
  'undo of a member': {
    procedure: 'undo',
    from: 'follower',
    otherCount: 2,
    obstacles: ['memcached'],
  },
  invite: { procedure: 'invite', from: 'standalone', otherCount: 0, obstacles: ['a member'] },
  'invite with a new address': {
    procedure: 'invite',
    from: 'leader',
    otherCount: 0,
    moves: true,
    obstacles: ['a moved member'],
  },
  'join with a new address': {
    procedure: 'join',
    from: 'follower',
    otherCount: 2,
    moves: true,
    obstacles: ['a moved member'],
  },
  'join from memcached': {
    procedure: 'join',
    from: 'memcached',
    otherCount: 1,
    obstacles: ['the socket', 'a member'],
  },
  'join from a server': {
    procedure: 'join',
    from: 'standalone',
    otherCount: 1,
    obstacles: ['a member'],
  },
  'join from nothing': {
    procedure: 'join',
    from: 'nothing',
    otherCount: 2,
    obstacles: ['the socket', 'a member'],
  },
  'join after a missed key rotation': { procedure: 'join', from: 'outdated key', otherCount: 2 },
  'leave of a follower': { procedure: 'leave', from: 'follower', otherCount: 2 },
  'leave of the leader': { procedure: 'leave', from: 'leader', otherCount: 2 },
  'leave of the last machine': { procedure: 'leave', from: 'leader', otherCount: 0 },
} satisfies Record<string, ProcedureScenario>

export type ScenarioName = keyof typeof ROWS
export const PROCEDURE_SCENARIOS: Readonly<Record<ScenarioName, ProcedureScenario>> = ROWS
export const SCENARIO_NAMES = Object.keys(ROWS) as ScenarioName[]
