/** The files of the real `ServiceHost`. Their modes do not depend on the umask. */
import fs from 'node:fs'
import { basename, dirname } from 'node:path'
import type { Disk } from './io.ts'
import { replaceFile } from './replace-file.ts'
import { runProgram } from './run-program.ts'
import type { FileAccess, HostFiles } from './service-host.ts'

export function createHostFiles(disk: Disk): HostFiles {
  const makeDirectory = async (path: string, mode: number): Promise<void> => {
    await disk.makeDirectory(path)
    fs.chmodSync(path, mode)
  }
  return {
    readFile: (path) => disk.readFile(path),
    stat: async (path) => accessOf(path),
    list: (directory) => disk.list(directory),
    makeDirectory,
    async writeFile(given, contents, access) {
      // Only root's links are followed.
      const isOwn = fs.existsSync(given) && fs.lstatSync(given).uid === 0
      const path = isOwn ? fs.realpathSync(given) : given
      const { mode = 0o600, uid = -1, gid = -1 } = { ...accessOf(path), ...access }
      const rename = async (from: string, to: string): Promise<void> => {
        fs.chownSync(from, uid, gid)
        fs.chmodSync(from, mode)
        fs.renameSync(from, to)
      }
      try {
        if (!fs.existsSync(dirname(path))) await makeDirectory(dirname(path), 0o755)
        // The service's user could have left a link under that name in the data directory.
        fs.rmSync(`${path}.tmp`, { force: true })
        await replaceFile({ ...disk, rename }, dirname(path), basename(path), [
          Buffer.from(contents),
        ])
      } catch (error) {
        await fs.promises.rm(`${path}.tmp`).catch(() => {})
        const { code } = error as NodeJS.ErrnoException
        throw new Error(`${given} can't be written (${code}): check that its disk has room`)
      }
    },
    async rename(from, to) {
      fs.renameSync(from, to)
      for (const path of [to, from]) await disk.syncDirectory(dirname(path))
    },
    async remove(path) {
      if (!fs.lstatSync(path, { throwIfNoEntry: false })) return
      fs.rmSync(path, { recursive: true, force: true })
      await disk.syncDirectory(dirname(path))
    },
    async mountMemory(directory, bytes, uid) {
      await runProgram(
        'mount',
        '-t',
        'tmpfs',
        '-o',
        `size=${bytes},mode=700,uid=${uid}`,
        'tmpfs',
        directory,
      )
    },
    async unmount(directory) {
      const isMounted =
        fs.existsSync(directory) &&
        fs.statSync(directory).dev !== fs.statSync(dirname(directory)).dev
      if (isMounted) await runProgram('umount', '--lazy', directory)
    },
  }
}

function accessOf(path: string): FileAccess | null {
  const found = fs.statSync(path, { throwIfNoEntry: false })
  return found ? { mode: found.mode & 0o2777, uid: found.uid, gid: found.gid } : null
}
