/**
 * Tests that only `npm run suite -- long` has (LONG=1), or a run that names its seeds (SEEDS=1-50).
 * Other runs do not register them, so a skipped test always means that something is missing.
 */
import { describe, test } from 'vitest'

const IS_LONG = Boolean(process.env.LONG || process.env.SEEDS)
const omitted: unknown = Object.assign(() => {}, { each: () => () => {} })

export const longTest = IS_LONG ? test : (omitted as typeof test)
export const longDescribe = IS_LONG ? describe : (omitted as typeof describe)
