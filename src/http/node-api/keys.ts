/**
 * The routes under `/key-value-store/`: values are text, in JSON.
 *
 * Causal metadata is the CAS unique of the value that a client has seen. Reads are linearizable,
 * so a client never sees an older value, whatever metadata it sends.
 */
import { fitsCommand, keyCommand } from '../../protocol/commands/commands.ts'
import type { ReplyError } from '../../protocol/memcached/replies.ts'
import { type ClientStore, whenReadable } from '../../server/service/client-store.ts'
import type { HttpCall } from '../call.ts'
import { removeOldValue, writeKey } from '../keys.ts'
import type { HttpRoute } from '../routes.ts'
import { readFields, refuse, replyJson } from './answers.ts'

/** JSON may need six characters for one byte, as in `\u0001`. */
const JSON_BYTES_PER_BYTE = 6
/** Allowance for the rest of a body: field names and causal metadata. */
const FIELDS_BYTES_MAX = 16 * 1024
const METADATA = 'causal-metadata'

export interface ShardedKeysOptions {
  readonly store: ClientStore
  /** The shard that a key belongs to. */
  readonly shardOf: (key: string) => number
  readonly wallMs: () => number
}

export function shardedKeyRoutes(options: ShardedKeysOptions): HttpRoute[] {
  const path = '/key-value-store/{key}'
  const withKey =
    (handle: (call: HttpCall, options: ShardedKeysOptions) => void) => (call: HttpCall) => {
      if (fitsCommand(call.parameter)) handle(call, options)
      else refuse(call, 400, 'Key is too long')
    }
  return [
    { method: 'GET', path, handle: withKey(get) },
    { method: 'PUT', path, handle: withKey(put) },
    { method: 'DELETE', path, handle: withKey(remove) },
  ]
}

function get(call: HttpCall, { store, wallMs }: ShardedKeysOptions): void {
  const key = call.parameter
  store.stats.requestCount++
  whenReadable(store, key, call.client, (items) => {
    if (typeof items === 'string') return refuse(call, 503, items)
    const item = items.get(key, Math.floor(wallMs() / 1000))
    store.stats.read(key, item !== undefined)
    if (!item) return refuse(call, 404, 'Key does not exist', { doesExist: false })
    const value = item.value.toString()
    if (!Buffer.from(value).equals(item.value)) {
      const why = 'The value is not text: read its bytes with GET /v1/keys/KEY'
      return refuse(call, 406, why, { doesExist: true })
    }
    const message = 'Retrieved successfully'
    replyJson(call, 200, { doesExist: true, message, value, [METADATA]: `${item.casUnique}` })
  })
}

function put(call: HttpCall, options: ShardedKeysOptions): void {
  const { itemSizeMax } = options.store
  const beforeError = (send: () => void) => removeOldValue(options.store, call, send)
  const store = ({ value, ...rest }: Readonly<Record<string, unknown>>): void => {
    if (value === undefined || value === null) return refuse(call, 400, 'Value is missing')
    if (typeof value !== 'string') return refuse(call, 400, 'Value is not a string')
    if (!isMetadata(rest[METADATA])) return refuse(call, 400, 'Causal metadata is not a string')
    const bytes = Buffer.from(value)
    if (bytes.toString() !== value) return refuse(call, 400, 'Value contains an unpaired surrogate')
    if (bytes.length > itemSizeMax) return beforeError(() => refuse(call, 400, 'Value is too long'))
    const command = keyCommand('set', call.parameter, [0, 0, bytes.length, 'replaced'], bytes)
    write(call, options, command, (reply, known) => {
      const replaced = reply === 'REPLACED'
      const message = replaced ? 'Updated successfully' : 'Added successfully'
      replyJson(call, replaced ? 200 : 201, { message, replaced, ...known })
    })
  }
  readFields(call, JSON_BYTES_PER_BYTE * itemSizeMax + FIELDS_BYTES_MAX, store, beforeError)
}

/** A client without metadata sends an empty string or omits the field. */
function isMetadata(value: unknown): boolean {
  return value === undefined || typeof value === 'string'
}

function remove(call: HttpCall, options: ShardedKeysOptions): void {
  write(call, options, keyCommand('delete', call.parameter), (reply, known) => {
    if (reply === 'NOT_FOUND') return refuse(call, 404, 'Key does not exist', { doesExist: false })
    replyJson(call, 200, { doesExist: true, message: 'Deleted successfully', ...known })
  })
}

/** @param done Called with the command's reply unless the write failed. */
function write(
  call: HttpCall,
  { store, shardOf }: ShardedKeysOptions,
  command: Buffer,
  done: (reply: string, known: Readonly<Record<string, string>>) => void,
): void {
  const fail = ({ message }: ReplyError) => refuse(call, 503, message)
  writeKey(store, call, command, fail, ({ reply, index }) => {
    done(reply, { [METADATA]: `${index}`, 'shard-id': `${shardOf(call.parameter)}` })
  })
}
