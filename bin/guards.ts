/** Reads the files that say who gets in to a server or a load balancer, and keeps up with their changes. */
import { Users } from '../src/guards/users.ts'
import type { Io } from '../src/io/io.ts'
import type { Logger } from '../src/io/logger.ts'
import { readAuthFile } from './auth-file.ts'
import { warningAbout } from './secret-file.ts'
import { watchFiles } from './watched-files.ts'

export async function watchUsers({ disk }: Io, logger: Logger, path: string): Promise<Users> {
  const accounts = await watchFiles(logger, {
    paths: [path],
    read: () => readAuthFile(disk, path),
    onChange(next): string {
      users.replace(next)
      return `${path} was read again: ${next.length} ${next.length === 1 ? 'user' : 'users'}`
    },
  })
  const users = new Users(accounts)
  warnIfOpen(logger, path, 'passwords')
  return users
}

function warnIfOpen(logger: Logger, path: string, what: string): void {
  // `store up` has said it for all of its members.
  const warning = process.send ? null : warningAbout(path, what)
  if (warning !== null) logger.warn({}, warning)
}
