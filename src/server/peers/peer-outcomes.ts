/** Encodes and decodes write outcomes as JSON. An invalid outcome decodes to null. */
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

/** An item as JSON. The CAS unique is a string, because it may exceed the range of JSON numbers. */
interface EncodedItem extends Omit<ItemReply, 'casUnique' | 'value'> {
  readonly casUnique: string
  /** Whether the value follows in the payload. */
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

/** A TTL in seconds, or -1 for no expiry. */
function isSeconds(value: unknown): boolean {
  return value === -1 || isCount(value)
}

function isText(value: unknown): boolean {
  return typeof value === 'string'
}

/** Encodes everything except the item's value. */
export function encodeOutcome(outcome: WriteOutcome): object {
  if (outcome.kind !== 'applied') return outcome
  const { kind, reply, index, item } = outcome
  if (!item) return { kind, reply, index }
  const { value, casUnique, ...rest } = item
  const mark = value ? { hasValue: true as const } : {}
  const encoded: EncodedItem = { ...rest, casUnique: String(casUnique), ...mark }
  return { kind, reply, index, item: encoded }
}

/** @param takeValue Returns the next item value from the payload. */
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
