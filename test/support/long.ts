/**
 * Tests that are too slow for the other suites. They run at their smallest size in
 * `npm run suite -- all` (ALL=1) or with chosen seeds (SEEDS=1-50), and at full size with LONG=1.
 * Other runs do not register them, so a skipped test always means that something is missing.
 */
import { describe, test } from 'vitest'

export const HAS_LONG_TESTS = Boolean(process.env.ALL || process.env.LONG || process.env.SEEDS)
const omitted: unknown = Object.assign(() => {}, { each: () => () => {} })

export const longTest = HAS_LONG_TESTS ? test : (omitted as typeof test)
export const longDescribe = HAS_LONG_TESTS ? describe : (omitted as typeof describe)
