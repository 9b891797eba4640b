/** vitest starts the largest files first, so a small but slow file would run at the end, alone. */
import { relative } from 'node:path'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { ROOT } from '../root.ts'
import { recordedSeconds } from './times.ts'

export class SlowFirstSequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const secondsOf = ({ moduleId }: TestSpecification): number =>
      recordedSeconds(relative(ROOT, moduleId))
    return (await super.sort(files)).sort((a, b) => secondsOf(b) - secondsOf(a))
  }
}
