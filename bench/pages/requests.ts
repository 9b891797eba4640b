/** The requests that the benchmark sends itself, without a framework. */
import { APPLICATIONS } from '../../test/support/sites/applications.ts'
import { type Reply, TextClient } from '../../test/support/text-client.ts'
import type { Endpoint } from '../load/job.ts'

export const KEPT_PREFIX = APPLICATIONS.Rails.prefix
/** Hits of this cached key stand for the site's other visitors. */
export const STEADY_KEY = 'page:steady'

export async function connect({ host, port }: Endpoint): Promise<TextClient> {
  const client = await TextClient.connect(port, host)
  if (!client) throw new Error(`cannot connect to ${host}:${port}`)
  return client
}

/** @throws if the reply is an error, or the connection is lost. */
export async function ask(client: TextClient, text: string): Promise<Reply> {
  const reply = await new Promise<Reply | null>((onReply) => client.send([{ text, onReply }]))
  if (reply && !reply.line.includes('ERROR')) return reply
  throw new Error(`${text.split('\r', 1)}: ${reply?.line ?? 'the connection was lost'}`)
}

export async function readAtEach(clients: readonly TextClient[]): Promise<void> {
  await Promise.all(clients.map((client) => ask(client, `get ${STEADY_KEY}\r\n`)))
}
