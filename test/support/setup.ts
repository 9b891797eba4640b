/** Runs before each test file. Property tests use a fixed seed, except with LONG=1. */
import { delimiter } from 'node:path'
import fc from 'fast-check'
import './protocol/poison-loans.ts'
import { enterCpuGroup } from './runner/cpu-groups.ts'

if (!process.env.LONG) fc.configureGlobal({ seed: 1 })

const group = process.env.CPU_GROUPS?.split(delimiter)[Number(process.env.VITEST_POOL_ID) - 1]
if (group) enterCpuGroup(group)
