#!/usr/bin/env node
/** The `store` command. */
import { ignoreUnwritten } from './lib/output.ts'
import { runStore, storeProgram } from './store/program.ts'

ignoreUnwritten()
await runStore(await storeProgram(process.argv[2]))
