/** Runs `store`. */
import { ignoreOutputErrors } from '../lib/output.ts'
import { runStore, storeProgram } from './program.ts'

ignoreOutputErrors()
await runStore(await storeProgram(process.argv[2]))
