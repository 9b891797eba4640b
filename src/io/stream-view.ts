/** A stream with some of its methods replaced. */
import type { Stream } from './io.ts'

export function streamView(stream: Stream, replaced: Partial<Stream>): Stream {
  return {
    remote: stream.remote,
    get localHost() {
      return stream.localHost
    },
    get localPort() {
      return stream.localPort
    },
    get bufferedBytes() {
      return stream.bufferedBytes
    },
    handle: (handler) => stream.handle(handler),
    write: (chunk) => stream.write(chunk),
    writeAll: (chunks) => stream.writeAll(chunks),
    pause: () => stream.pause(),
    resume: () => stream.resume(),
    end: () => stream.end(),
    destroy: () => stream.destroy(),
    ...replaced,
  }
}
