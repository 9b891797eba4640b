// Goal: each rule of Raft that this core keeps has a script that shows it kept.
// Method: a cluster of cores over a network, disks and clocks that the script
// moves by hand (see cluster.ts); the answers are golden text.
import { join } from 'node:path'
import { ROOT } from '../../../support/root.ts'
import { RaftCluster } from '../../../support/server/raft/cluster.ts'
import { runDataDriven } from '../../../support/server/raft/datadriven.ts'

runDataDriven(join(ROOT, 'test/testdata/raft'), () => {
  const cluster = new RaftCluster()
  return (command, args) => cluster.handle(command, args)
})
