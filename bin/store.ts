#!/usr/bin/env node
/** The `store` command. */
import './lib/no-debugger.ts'

const { ignoreOutputErrors } = await import('./lib/output.ts')
const { runStore, storeProgram } = await import('./store/program.ts')
ignoreOutputErrors()
await runStore(await storeProgram(process.argv[2]))
