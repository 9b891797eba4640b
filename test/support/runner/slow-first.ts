/** vitest starts the largest files first, so a small but slow file would run at the end, alone. */
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { SMALL_BUT_SLOW } from '../../suites.ts'

export class SlowFirstSequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files)
    const isSlow = ({ moduleId }: TestSpecification): boolean =>
      SMALL_BUT_SLOW.some((path) => moduleId.endsWith(path))
    return [...sorted.filter(isSlow), ...sorted.filter((file) => !isSlow(file))]
  }
}
