/** The least that `node:http` needs to store and return values. The argument is its port. */
import { createServer } from 'node:http'

const values = new Map<string | undefined, Buffer>()

createServer((request, response) => {
  if (request.method === 'GET') return void response.end(values.get(request.url))
  const chunks: Buffer[] = []
  request.on('data', (chunk: Buffer) => chunks.push(chunk))
  request.on('end', () => {
    values.set(request.url, Buffer.concat(chunks))
    response.writeHead(204).end()
  })
}).listen(Number(process.argv[2]), '127.0.0.1')
