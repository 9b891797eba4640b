/** Starts the slowest files first, so that none of them is left running by itself at the end. */
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { SLOWEST } from '../../suites.ts'

export class SlowestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isSlow = ({ moduleId }: TestSpecification) =>
      SLOWEST.some((file) => moduleId.endsWith(file))
    const sorted = await super.sort(files)
    return [...sorted.filter(isSlow), ...sorted.filter((file) => !isSlow(file))]
  }
}
