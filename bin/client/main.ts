/** Runs `client`. */
import { clientProgram } from './program.ts'

await clientProgram().name('client').parseAsync()
