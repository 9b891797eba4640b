/** Runs before each test file. Property tests use a fixed seed, except with LONG=1. */
import * as fc from 'fast-check'
import './protocol/poison-loans.ts'

if (!process.env.LONG) fc.configureGlobal({ seed: 1 })
