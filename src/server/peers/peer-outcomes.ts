/** The outcomes of writes, and their JSON form. */
import { parseCas } from '../../protocol/cas-unique.ts'
import {
  type Checked,
  either,
  isBoolean,
  isCount,
  isText,
  oneOf,
  optional,
  type Shaped,
  shaped,
} from '../../protocol/cluster/shape.ts'
import type { ItemReply } from '../../protocol/memcached/replies.ts'

/** Resources whose exhaustion can reject a write. */
export const LACKS = ['disk', 'memory'] as const
export type Lack = (typeof LACKS)[number]

/** A TTL in seconds, or -1 for no expiry. */
const isSeconds = either(oneOf(-1), isCount)

/** An `ItemReply`. The CAS unique is a string, because it may exceed the range of JSON numbers. */
const ENCODED_ITEM = {
  flags: isCount,
  ttlBeforeS: isSeconds,
  ttlS: isSeconds,
  casUnique: (text: unknown): text is string => isText(text) && parseCas(text) !== null,
  valueBytes: isCount,
  marks: isText,
  /** Whether the value follows in the payload. */
  hasValue: optional(isBoolean),
}

const APPLIED = {
  kind: oneOf('applied'),
  /** The memcached reply line for the classic command. */
  reply: isText,
  /** The command's sequence number, which is also the CAS unique that it assigns. */
  index: isCount,
  /** A fill that is not durable yet, or a write that was not logged. */
  isProvisional: optional(isBoolean),
}

/** The write will never be applied. If `lacks` is set, `why` is memcached's own error text. */
const NOT_STORED = {
  kind: oneOf('notStored'),
  why: isText,
  lacks: optional(oneOf(...LACKS)),
  /** The leader still has to see each write: it accepts some, or they may outdate evictable items. */
  hasCache: optional(isBoolean),
}
/** It may have been applied, or may still be. */
const UNKNOWN = { kind: oneOf('unknown'), why: isText }
/** The write was not proposed, because the receiver is not the leader of that term. */
const REFUSED = { kind: oneOf('refused'), why: isText }

export const isEncodedOutcome = either(
  shaped({ ...APPLIED, item: optional(shaped(ENCODED_ITEM)) }),
  either(shaped(NOT_STORED), either(shaped(UNKNOWN), shaped(REFUSED))),
)
type EncodedOutcome = Checked<typeof isEncodedOutcome>

/** The outcome of a write, as reported to another server or to a client connection. */
export type WriteOutcome =
  | (Shaped<typeof APPLIED> & {
      readonly item?: ItemReply | undefined
    })
  | (Shaped<typeof NOT_STORED> & {
      /** The key has migrated: retry on its new shard. Never sent between servers. */
      readonly hasMoved?: true
    })
  | Shaped<typeof UNKNOWN>
  | Shaped<typeof REFUSED>

/** Encodes everything except the item's value. */
export function encodeOutcome(outcome: WriteOutcome): EncodedOutcome {
  if (outcome.kind !== 'applied') return outcome
  const { kind, reply, index, item, isProvisional } = outcome
  if (isProvisional) return { kind, reply, index, isProvisional }
  if (!item) return { kind, reply, index }
  const { value, casUnique, ...rest } = item
  const mark = value ? { hasValue: true as const } : {}
  const encoded = { ...rest, casUnique: String(casUnique), ...mark }
  return { kind, reply, index, item: encoded }
}

/** @param takeValue Returns the next item value from the payload. */
export function decodeOutcome(
  value: EncodedOutcome,
  takeValue: (bytes: number) => Buffer | undefined = () => undefined,
): WriteOutcome {
  if (value.kind !== 'applied' || !value.item) return value as WriteOutcome
  const { casUnique, hasValue, ...rest } = value.item
  const item = { ...rest, casUnique: parseCas(casUnique) ?? 0 }
  return { ...value, item: hasValue ? { ...item, value: takeValue(rest.valueBytes) } : item }
}
