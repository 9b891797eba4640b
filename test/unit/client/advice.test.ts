import { expect, test } from 'vitest'
import { serve } from '../../../bin/embedded.ts'
import { explain } from '../../../src/admin/explain.ts'
import { StoreError } from '../../../src/client/errors.ts'
import { ADVICE } from '../../../src/io/connection-advice.ts'

test.each(Object.entries(ADVICE))(
  '%s names an option in the library, and a flag in a command',
  (_name, { command }) => {
    const error = new StoreError('unreachable', `connect: a: ${command}; b: ${command}`)
    expect(error.message).toMatch(/^connect: a: .* options? (login|tls)/)
    expect(error.message).not.toContain('--')
    expect(explain(error)).toBe(`a: ${command}; b: ${command}`)
  },
)

test.each([
  [{ keep: [1] }, 'keep must be an array of prefixes'],
  [{ data: 'package.json' }, 'is not a directory: choose another path in the option data'],
])('the error of serve(%j) names the option', async (options, message) => {
  await expect(serve(options as never)).rejects.toThrow(message)
})

test('a port in use keeps its error code, and names the option', async () => {
  const server = await serve()
  const error = await serve({ port: server.port }).catch((thrown) => thrown)
  await server.close()
  expect(error.code).toBe('EADDRINUSE')
  expect(error.message).toMatch(/EADDRINUSE.*the option port/)
})
