// Logs in with SASL PLAIN, gets the key n, and quits. Prints the opcode, status and value of each reply.
import { connect } from 'node:net'

function packet(opcode, key = '', value = '') {
  const header = Buffer.alloc(24)
  header[0] = 0x80
  header[1] = opcode
  header.writeUInt16BE(key.length, 2)
  header.writeUInt32BE(key.length + value.length, 8)
  return Buffer.concat([header, Buffer.from(key + value)])
}

const socket = connect(7001, '127.0.0.1')
socket.write(packet(0x21, 'PLAIN', '\0ops\0ops-secret-1'))
const chunks = []
for await (const chunk of socket) {
  if (chunks.push(chunk) === 1) socket.write(Buffer.concat([packet(0, 'n'), packet(7)]))
}
for (let rest = Buffer.concat(chunks); rest.length > 0;) {
  const end = 24 + rest.readUInt32BE(8)
  console.log(rest[1], rest.readUInt16BE(6), String(rest.subarray(24 + rest[4], end)))
  rest = rest.subarray(end)
}
