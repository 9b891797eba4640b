#!/usr/bin/env node
/** The `store` command. */
import { ignoreUnwritten } from './lib/output.ts'
import { storeProgram } from './store/program.ts'

ignoreUnwritten()
await (await storeProgram(process.argv[2])).parseAsync()
