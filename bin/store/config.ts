/**
 * `store config`: shows and changes the settings that apply to a whole cluster. Each shard keeps them
 * in its own log.
 */
import { Argument, type Command } from 'commander'
import { askAllLeaders, changeAllShards } from '../../src/admin/ask-leader.ts'
import type { Cluster } from '../../src/admin/cluster.ts'
import { READ_MODES, type ReadMode } from '../../src/protocol/cluster/status.ts'
import { printableMessage } from '../../src/protocol/printable.ts'
import { addClusterFlags, type ClusterFlags, clusterOf } from '../lib/cluster-flags.ts'
import { parseCount, parseItemSize } from '../lib/flags.ts'
import { io } from '../lib/io.ts'
import { printing, printProgress } from '../lib/output.ts'

export function register(program: Command): void {
  addClusterFlags(program.command('config'))
    .addArgument(new Argument('[setting]', 'one of them').choices(SETTING_NAMES))
    .argument('[value]', 'a new one, for it')
    .description('print the settings of this cluster, or change one')
    .option('--timeout <ms>', 'give up after so long, and say why', parseCount, 30_000)
    .addHelpText(
      'after',
      `
All servers have the same, and keep them.

  item-size  how long a value may be, from 1k to 16m, and 1m at first. What is stored
             stays when it becomes smaller.
  reads      quorum, as at first: before a read is answered a majority confirms that the
             leader leads; no clock is trusted. lease: the leader answers alone, faster,
             and the cluster relies on clocks that run equally fast, within 10 %. After a
             leader died, the next one is elected up to 600 ms later.

Examples:
  store config item-size 4m
  store config reads lease`,
    )
    .action(
      async (
        setting: SettingName | undefined,
        value: string | undefined,
        flags: ClusterFlags & { timeout: number },
      ) => {
        const cluster = await clusterOf(io, flags)
        if (setting === undefined || value === undefined) await printConfig(cluster, setting)
        else await changeConfig(cluster, setting, value, flags.timeout)
      },
    )
}

interface Setting {
  /** The setting's name in `stats settings`. */
  readonly stat: string
  /** The request that changes it, to be followed by the new value. */
  readonly request: string
  /**
   * Checks a value that the user typed, and returns it as the request needs it.
   * @throws Error if no cluster can have that value.
   */
  readonly parse: (text: string) => string
  readonly describe: (value: string) => string
}

const READS: Readonly<Record<ReadMode, string>> = {
  quorum: 'quorum, a majority confirms that the leader leads',
  lease: 'lease, the leader answers alone for as long as nobody else can be elected',
}

const SETTINGS = {
  'item-size': {
    stat: 'item_size_max',
    request: 'item-size-max',
    parse: (text) => String(parseItemSize(text)),
    describe: (bytes) => `values may have up to ${bytes} bytes`,
  },
  reads: {
    stat: 'read_mode',
    request: 'read-mode',
    parse: (text) => {
      if (isReadMode(text)) return text
      throw new Error(`reads are one of ${READ_MODES.join(', ')}`)
    },
    describe: (mode) => (isReadMode(mode) ? READS[mode] : mode),
  },
} satisfies Readonly<Record<string, Setting>>

type SettingName = keyof typeof SETTINGS

const SETTING_NAMES = Object.keys(SETTINGS) as SettingName[]

/** @param only The setting to print; all of them if it is missing. */
async function printConfig(cluster: Cluster, only?: SettingName): Promise<void> {
  const names = only ? [only] : SETTING_NAMES
  const shards = await askAllLeaders(cluster, 'stats settings', (lines) =>
    names.map((name) => valueIn(lines, SETTINGS[name].stat)),
  )
  await printing(async (out) => {
    for (const [at, name] of names.entries()) {
      const values = shards.map((told) => told[at] ?? '')
      if (new Set(values).size === 1) out.line(lineOf(name, values[0] ?? ''))
      // Somebody is changing it, or gave up.
      else for (const [shard, value] of values.entries()) out.line(lineOf(name, value, shard))
    }
  })
}

/** @throws Error with the reason why the setting is not changed. */
async function changeConfig(
  cluster: Cluster,
  name: SettingName,
  text: string,
  timeoutMs: number,
): Promise<void> {
  const { request, parse } = SETTINGS[name]
  const value = parse(text)
  await changeAllShards(cluster, `${request} ${value}`, timeoutMs, printProgress)
  process.stdout.write(`${lineOf(name, value)}\n`)
}

function isReadMode(text: string): text is ReadMode {
  return READ_MODES.some((mode) => mode === text)
}

/** @param shard Which one has this value, if the others have another one. */
function lineOf(name: SettingName, value: string, shard?: number): string {
  const where = shard === undefined ? '' : ` in shard ${shard}`
  return printableMessage(`${name}${where}: ${SETTINGS[name].describe(value)}`)
}

function valueIn(lines: readonly string[], stat: string): string {
  const prefix = `STAT ${stat} `
  const line = lines.find((candidate) => candidate.startsWith(prefix))
  if (!line) throw new Error(`the leader does not tell its ${stat}: is it older than this?`)
  return line.slice(prefix.length)
}
