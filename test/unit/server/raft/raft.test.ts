/**
 * One script for each Raft rule that the core implements. A script drives the network, disks and
 * clocks of a cluster of cores (see cluster.ts), and compares the output with golden text.
 */
import { join } from 'node:path'
import { ROOT } from '../../../support/root.ts'
import { RaftCluster } from '../../../support/server/raft/cluster.ts'
import { runDataDriven } from '../../../support/server/raft/datadriven.ts'

runDataDriven(join(ROOT, 'test/testdata/raft'), () => {
  const cluster = new RaftCluster()
  return (command, args) => cluster.handle(command, args)
})
