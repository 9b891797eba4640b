/** Runs `store`. */
import { ignoreOutputErrors } from '../lib/output.ts'
import { runStore, storeProgram } from './program.ts'

ignoreOutputErrors()
const program = await storeProgram(process.argv[2])
await runStore(program.name('store'))
