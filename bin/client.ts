#!/usr/bin/env node
/** The `client` command. */
import { clientProgram } from './client/program.ts'

await clientProgram().parseAsync()
