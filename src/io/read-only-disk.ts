/**
 * A read-only view of a disk, so that inspection tools cannot harm a server's data.
 *
 * Each read awaits `onRead`, which can count progress, or apply backpressure to readers that do not
 * wait for a slow output themselves. Read errors name the file, which helps to distinguish a bad
 * disk from a bad file.
 */
import type { Disk, DiskFile } from './io.ts'
import { codeOf } from './io.ts'

export function readOnlyDisk(
  disk: Disk,
  onRead: (byteCount: number) => Promise<void> | void = () => {},
): Disk {
  const refuse = async (): Promise<never> => {
    throw new Error('this disk is for reading only')
  }
  return {
    list: (path) => disk.list(path).catch(nameIfForbidden(path)),
    readFile: (path) => disk.readFile(path).catch(nameIfForbidden(path)),
    async open(path, { create }) {
      if (create) return refuse()
      const options = { create: false, readOnly: true }
      const file = await disk.open(path, options).catch(nameIfForbidden(path))
      const reading: DiskFile = {
        async read(offset, length, into) {
          const bytes = await file.read(offset, length, into).catch((error: Error) => {
            const message = `${path}: can't be read at byte ${offset}: ${error.message}`
            throw Object.assign(new Error(message), { code: codeOf(error) })
          })
          await onRead(bytes.length)
          return bytes
        },
        size: () => file.size(),
        close: () => file.close(),
        write: refuse,
        datasync: refuse,
      }
      return reading
    },
    freeBytes: (path) => disk.freeBytes(path),
    isOutOfInodes: (path) => disk.isOutOfInodes(path),
    sizeBytes: (path) => disk.sizeBytes(path),
    fileId: (path) => disk.fileId(path),
    makeDirectory: refuse,
    rename: refuse,
    remove: refuse,
    syncDirectory: refuse,
    lock: refuse,
    adoptDirectory: refuse,
  }
}

function nameIfForbidden(path: string): (error: Error & { code?: string }) => never {
  return (error) => {
    if (error.code !== 'EACCES' && error.code !== 'EPERM') throw error
    throw new Error(`${path}: there is no permission to read it`)
  }
}
