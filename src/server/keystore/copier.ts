/**
 * Fast copying of short byte ranges. Keys and values are usually short, and consecutive ones
 * usually share a buffer. The overhead of calling `Buffer.copy` would dominate, so they are copied
 * four bytes at a time through `DataView`s, which allow unaligned access.
 */

/** `Buffer.copy` is faster for longer ranges. */
const LOOP_BYTES_MAX = 256
/** Shorter ranges do not justify creating a `DataView`. */
const VIEW_BYTES_MIN = 64

export class Copier {
  #from: Buffer = Buffer.alloc(0)
  #view = viewOf(this.#from)

  /** @param view A `DataView` of all of `to`. */
  copy(from: Buffer, start: number, end: number, to: Buffer, view: DataView, at: number): void {
    const length = end - start
    if (length > LOOP_BYTES_MAX) {
      from.copy(to, at, start, end)
      return
    }
    if (from !== this.#from && length >= VIEW_BYTES_MIN) {
      this.#from = from
      this.#view = viewOf(from)
    }
    if (from === this.#from) copyBytes(from, this.#view, start, end, to, view, at)
    else for (let done = 0; done < length; done++) to[at + done] = from[start + done] as number
  }
}

/** Copies bytes like `Copier`. `source` and `view` are `DataView`s of all of `from` and of `to`. */
export function copyBytes(
  from: Buffer,
  source: DataView,
  start: number,
  end: number,
  to: Buffer,
  view: DataView,
  at: number,
): void {
  const length = end - start
  if (length > LOOP_BYTES_MAX) {
    from.copy(to, at, start, end)
    return
  }
  const whole = length & ~3
  for (let done = 0; done < whole; done += 4) {
    view.setUint32(at + done, source.getUint32(start + done, true), true)
  }
  for (let done = whole; done < length; done++) to[at + done] = from[start + done] as number
}

export function viewOf({ buffer, byteOffset, length }: Buffer): DataView {
  return new DataView(buffer, byteOffset, length)
}
