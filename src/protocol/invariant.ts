/**
 * Assertions that stay on in production. A violation means a bug or corrupt memory, so the process
 * stops before it writes or replies; the state on disk and on the other servers is still valid.
 *
 * No input may trigger an assertion: peers/validate.ts drops impossible peer messages first. Code
 * that applies a committed entry asserts only what local corruption can break, because any other
 * violation would stop every replica and every replay.
 */

export class InvariantError extends Error {
  override readonly name = 'InvariantError'
}

/** Call it only once a check has failed, so that a check that holds allocates nothing. */
export function violated(what: string, facts: Readonly<Record<string, number | string>>): never {
  const values = Object.entries(facts).map(([name, value]) => `${name} ${value}`)
  throw new InvariantError(
    `invariant violated: ${what} (${values.join(', ')}). This is a bug or faulty memory: restart this server, and report this message`,
  )
}
