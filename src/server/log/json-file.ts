/** Small files that hold one JSON object, as `<JSON> <crc32>\n`, and are replaced atomically. */
import type { Disk } from '../../io/io.ts'
import { replaceFile } from '../../io/replace-file.ts'
import { checkedLine, readCheckedLine } from '../../protocol/checked-line.ts'
import { hasShape, parseObject, type Shape, type Shaped } from '../../protocol/cluster/shape.ts'

export class JsonFile<S extends Shape> {
  readonly #disk: Disk
  readonly #directory: string
  readonly #name: string
  readonly #shape: S
  #writing: Promise<unknown> = Promise.resolve()

  constructor(disk: Disk, directory: string, name: string, shape: S) {
    this.#disk = disk
    this.#directory = directory
    this.#name = name
    this.#shape = shape
  }

  async exists(): Promise<boolean> {
    return (await this.#disk.list(this.#directory)).includes(this.#name)
  }

  /** @returns null if the file is missing, empty or corrupt. */
  async read(): Promise<Shaped<S> | null> {
    const bytes = await this.#disk.readFile(`${this.#directory}/${this.#name}`)
    const value = parseObject(readCheckedLine(bytes?.toString() ?? '') ?? '')
    return hasShape(value, this.#shape) ? value : null
  }

  /**
   * Writes take effect in the order of the calls.
   * @param value null leaves an empty file, which needs no free space.
   */
  async write(value: Shaped<S> | null): Promise<void> {
    const chunks = value ? [Buffer.from(checkedLine(JSON.stringify(value)))] : []
    const written = this.#writing.then(() =>
      replaceFile(this.#disk, this.#directory, this.#name, chunks),
    )
    this.#writing = written.catch(() => {})
    await written
  }

  /** Resolves once no write is in flight. */
  async settled(): Promise<void> {
    await this.#writing
  }
}
