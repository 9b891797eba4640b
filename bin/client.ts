#!/usr/bin/env node
/** The `client` command. */
import './lib/no-debugger.ts'

const { clientProgram } = await import('./client/program.ts')
await clientProgram().parseAsync()
