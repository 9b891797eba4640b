/** Reads the file of `--config`, and speaks of the file that the operator edits. */

import { existsSync } from 'node:fs'
import { parseConfigFile } from '../../../src/options/config-file.ts'
import type { ServeFlags } from '../../../src/options/table.ts'
import type { WarnOfLine } from '../../../src/options/tolerance.ts'
import { CONFIG_COPY, CONFIG_FILE } from '../../../src/procedures/names.ts'
import { readSecretFile } from '../../lib/credentials/secret-file.ts'
import { io } from '../../lib/io.ts'

/** Where Red Hat and SUSE keep memcached's options, as shell variables. */
const SYSCONFIG_FILE = '/etc/sysconfig/memcached'

/** Each start of the unit overwrites the copy, for as long as the original exists. */
export function editedFile(path: string): string {
  return path === CONFIG_COPY && existsSync(CONFIG_FILE) ? CONFIG_FILE : path
}

export async function readConfigFile(
  { config: path, check, memoryLimit }: Partial<ServeFlags>,
  warn: WarnOfLine,
): Promise<Partial<ServeFlags>> {
  const bytes = path === undefined ? null : await readSecretFile(io.disk, path, '--config')
  const hasOptions = bytes ? bytes.length > 0 : memoryLimit !== undefined
  if (!hasOptions && existsSync(SYSCONFIG_FILE) && !existsSync(CONFIG_FILE)) {
    const step =
      path === undefined
        ? 'give its options as flags'
        : `write its options to ${path === CONFIG_COPY ? CONFIG_FILE : path}`
    warn(`the server does not read ${SYSCONFIG_FILE}: ${step}, such as -m for CACHESIZE`)
  }
  return path && bytes ? parseConfigFile(bytes, editedFile(path), check ? undefined : warn) : {}
}
