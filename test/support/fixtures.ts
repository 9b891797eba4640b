/** Servers and clusters that last until the current test and its `afterEach` hooks have finished. */
import { onTestFinished } from 'vitest'
import type { ProcessCluster } from './cluster.ts'
import { TestStandalone } from './standalone.ts'

/** Prints the cluster's log and status first, if the test has failed. */
export function stopAfterTest<T extends ProcessCluster>(cluster: T): T {
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') {
      console.error(cluster.log.slice(-12_000), await cluster.status().catch(String))
    }
    await cluster.stop()
  })
  return cluster
}

export async function prepareStandalone(): Promise<TestStandalone> {
  const served = await TestStandalone.prepare()
  onTestFinished(() => served.stop())
  return served
}

export async function startStandalone(...flags: string[]): Promise<TestStandalone> {
  const served = await prepareStandalone()
  await served.start(...flags)
  return served
}
