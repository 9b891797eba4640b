/** Both commands, as their modules define them. */
import { clientProgram } from '../../../bin/client/program.ts'
import { storeProgram } from '../../../bin/store/program.ts'

export const store = await storeProgram()
export const client = clientProgram()
