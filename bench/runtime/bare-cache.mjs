/**
 * The baseline for pages: the least that a Node.js server must do for their `get`, `set` and `quit`.
 * It is JavaScript, because stripping types would add to its start time.
 *
 *     node bare-cache.mjs PORT
 */
import net from 'node:net'

const items = new Map()

net
  .createServer({ noDelay: true }, (socket) => {
    let input = ''
    socket.on('error', () => socket.destroy())
    socket.on('data', (chunk) => {
      input += chunk.toString('latin1')
      const start = input.indexOf('\r\n') + 2
      const [verb, key = '', , , length] = input.slice(0, start - 2).split(' ')
      if (start < 2 || (verb === 'set' && input.length < start + Number(length) + 2)) return
      if (verb === 'set') items.set(key, `VALUE ${key} 0 ${length}\r\n${input.slice(start)}`)
      input = ''
      if (verb === 'quit') socket.end()
      else socket.write(verb === 'set' ? 'STORED\r\n' : `${items.get(key) ?? ''}END\r\n`, 'latin1')
    })
  })
  .listen(Number(process.argv[2]), '127.0.0.1')
