/** Turns outcomes of writes into JSON for other servers, and back; null if it does not verify. */
import { parseCas } from '../../protocol/cas-unique.ts'
import {
  hasShape,
  isCount,
  oneOf,
  optional,
  type Shape,
  shaped,
} from '../../protocol/cluster/shape.ts'
import type { ItemReply } from '../../protocol/memcached/replies.ts'
import { LACKS, type WriteOutcome } from './peer-messages.ts'

/** An item as JSON, with its CAS unique as text: a number there may be too small for it. */
interface EncodedItem extends Omit<ItemReply, 'casUnique' | 'value'> {
  readonly casUnique: string
  /** Whether the value comes along, outside of the JSON. */
  readonly hasValue?: true
}

const ITEM: Shape = {
  flags: isCount,
  ttlBeforeS: isSeconds,
  ttlS: isSeconds,
  casUnique: (text) => typeof text === 'string' && parseCas(text) !== null,
  valueBytes: isCount,
  marks: isText,
}

type EncodedOutcome =
  | Exclude<WriteOutcome, { kind: 'applied' }>
  | (Omit<Extract<WriteOutcome, { kind: 'applied' }>, 'item'> & { readonly item?: EncodedItem })

const APPLIED: Shape = {
  kind: (kind) => kind === 'applied',
  reply: isText,
  item: optional(shaped(ITEM)),
  index: isCount,
}

const NOT_APPLIED: Shape = {
  kind: oneOf('notStored', 'unknown', 'refused'),
  why: isText,
  lacks: optional(oneOf(...LACKS)),
}

function isOutcome(value: unknown): value is EncodedOutcome {
  return hasShape(value, APPLIED) || hasShape(value, NOT_APPLIED)
}

/** A number of seconds, or -1 for ever. */
function isSeconds(value: unknown): boolean {
  return value === -1 || isCount(value)
}

function isText(value: unknown): boolean {
  return typeof value === 'string'
}

/** What goes into JSON: everything except an item's value. */
export function encodeOutcome(outcome: WriteOutcome): object {
  if (outcome.kind !== 'applied') return outcome
  const { kind, reply, index, item } = outcome
  if (!item) return { kind, reply, index }
  const { value, casUnique, ...rest } = item
  const mark = value ? { hasValue: true as const } : {}
  const encoded: EncodedItem = { ...rest, casUnique: String(casUnique), ...mark }
  return { kind, reply, index, item: encoded }
}

/**
 * @param value As parsed from JSON.
 * @param takeValue Returns the value of an item that comes along, which is next.
 */
export function decodeOutcome(
  value: unknown,
  takeValue: (bytes: number) => Buffer | undefined = () => undefined,
): WriteOutcome | null {
  if (!isOutcome(value)) return null
  if (value.kind !== 'applied' || !value.item) return value as WriteOutcome
  const { casUnique, hasValue, ...rest } = value.item
  const item = { ...rest, casUnique: parseCas(casUnique) ?? 0 }
  return { ...value, item: hasValue ? { ...item, value: takeValue(rest.valueBytes) } : item }
}
