import { Argument, type Command } from 'commander'
import { addClusterFlags, type ClusterFlags, clusterOf } from '../cluster.ts'
import { changeConfig, printConfig, SETTING_NAMES, type SettingName } from '../config.ts'
import { io } from '../lib/io.ts'
import { parseCount, runCommand } from '../run.ts'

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
      (
        setting: SettingName | undefined,
        value: string | undefined,
        flags: ClusterFlags & { timeout: number },
      ) =>
        runCommand('store config', async () => {
          const cluster = await clusterOf(io, flags)
          if (setting === undefined || value === undefined) await printConfig(cluster, setting)
          else await changeConfig(cluster, setting, value, flags.timeout)
        }),
    )
}
