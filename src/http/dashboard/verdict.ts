/** Presents the diagnosis as the page's headline, and says how many servers may still fail. Pure. */
import { describeBackup } from '../../admin/backup-status.ts'
import { besides } from '../../admin/differences.ts'
import { isLoginRequired, migrationProgress, type Observation } from '../../admin/observation.ts'
import { observedShards } from '../../admin/observed-shard.ts'
import { overviewOf } from '../../admin/overview.ts'
import type { Problem } from '../../admin/problems.ts'
import { isSingleServer } from '../../admin/single-server.ts'
import { withFlags } from '../../admin/store-view.ts'
import { mayFailInEach, ownsKeys, toleranceOf } from '../../admin/tolerance.ts'
import type { HealthSummary } from '../../page/snapshot.ts'
import { listed } from '../../protocol/words.ts'
import { serverFlagOf } from './server-flag.ts'

export function verdictOf(observation: Observation): HealthSummary {
  const overview = overviewOf(observation)
  const { problems: all, differences, backup, singleServer } = overview
  // The page asks for a login itself.
  const problems = all.filter(({ severity }) => severity !== 'info')
  const [worst] = problems
  const findings = [...problems, ...besides(problems, differences)].map(
    ({ text, commands = [] }) => ({
      text,
      commands: commands.map((command) => withFlags(command, serverFlagOf(overview))),
    }),
  )
  const commands = findings.flatMap((finding) => finding.commands)
  return {
    tone: !worst ? 'well' : worst.severity === 'critical' ? 'down' : 'warn',
    sentence: sentenceOf(problems, observation),
    margin: singleServer ? '' : marginOf(observation),
    advice: worst?.advice ?? null,
    details: [
      ...findings.flatMap(({ text, commands }) => [text, ...commands]),
      ...(backup && !singleServer ? [describeBackup(backup)] : []),
    ],
    ...(commands.length > 0 && { commands }),
  }
}

function sentenceOf(problems: readonly Problem[], observation: Observation): string {
  const [worst] = problems
  const leaderless = problems
    .filter(({ kind, severity }) => kind === 'noLeader' && severity === 'critical')
    .flatMap(({ shard }) => shard ?? [])
    .sort((a, b) => a - b)
  if (leaderless.length > 1) {
    return `Shards ${listed(leaderless)} have no leader: reads and writes of their keys fail.`
  }
  if (worst?.severity === 'critical') return `${worst.summary}: ${worst.impact}.`
  // Memory may be full, for example, which a load balancer cannot see.
  if (isLoginRequired(observation)) {
    return `${worst?.summary ?? 'All servers answer'}; log in to see whether all requests are served.`
  }
  if (!worst && isSingleServer(observation)) return 'The server is healthy.'
  const well =
    migrationProgress(observation) === null
      ? 'The cluster is healthy'
      : 'The cluster is healthy and migrating keys'
  return `${worst?.summary ?? well}; ${worst?.impact ?? 'reads and writes continue'}.`
}

function marginOf(observation: Observation): string {
  const all = observedShards(observation).map((shard) => ({ ...shard, ...toleranceOf(shard) }))
  const shards = all.filter(ownsKeys)
  if (shards.some(({ spare }) => spare < 0))
    return 'Too many servers are missing already: stop none.'
  const tight = shards.filter(({ spare, status }) => spare <= 0 || status.leader === null)
  if (tight.length > 0 || shards.length === 0) {
    const other = tight.some(({ missing }) => missing.length > 0) ? 'other ' : ''
    const names = listed(tight.map(({ shard }) => shard ?? 0))
    const where =
      tight.length === shards.length ? '' : ` of ${tight.length > 1 ? 'shards' : 'shard'} ${names}`
    return `No ${other}server${where} may fail now.`
  }
  const mayFail = mayFailInEach(shards)
  if (mayFail === 0) return 'Stop no server now: not every server is healthy enough to take over.'
  const servers = `${mayFail === 1 ? 'server' : 'servers'}${all.length > 1 ? ' of each shard' : ''}`
  const more = shards.some(({ missing }) => missing.length > 0) ? ' more' : ''
  return `The cluster can lose ${mayFail === 1 ? 'one' : mayFail}${more} ${servers} and stay available.`
}
