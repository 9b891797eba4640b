#!/usr/bin/env node
/** The `store` command. */
import { ignoreOutputErrors } from './lib/output.ts'
import { runStore, storeProgram } from './store/program.ts'

ignoreOutputErrors()
await runStore(await storeProgram(process.argv[2]))
