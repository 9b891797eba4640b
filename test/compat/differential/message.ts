/** A request in either protocol, and functions that handle both alike. */
import {
  PREFIX,
  type Request,
  render,
  textOf,
  type Values,
  wordsOf,
} from '../../stress/fuzz/request.ts'
import { describePacket, type Packet, renderPacket } from './packet.ts'

export type Message = Request | Packet

export function isPacket(message: Message): message is Packet {
  return 'opcode' in message
}

/** The bytes of a message, as latin1. */
export function renderMessage(message: Message, values: Values): string {
  return isPacket(message) ? renderPacket(message, values) : render(textOf(message), values)
}

export function describeMessage(message: Message): string {
  return isPacket(message) ? `binary: ${describePacket(message)}` : textOf(message)
}

type Simplify = (message: Message) => Message

/** The simplifications to try when shrinking, in order. */
export function simplificationsOf(message: Message): Simplify[] {
  if (!isPacket(message)) {
    const words = wordsOf(message).keys()
    return [...words]
      .filter((at) => at > 1)
      .reverse()
      .map(withoutWord)
  }
  const { extras, key, value } = message
  const simpler: Partial<Packet>[] = [{ unused: 0 }, { opaque: 0 }, { unique: '0' }]
  if (value !== '') simpler.push({ value: '1', isCleanedUp: false }, { value: '' })
  if (extras !== '') simpler.push({ extras: '\0'.repeat(extras.length) })
  if (key !== '') simpler.push({ key: `${PREFIX}a` })
  return simpler.map((part) => (one) => ({ ...one, ...part }))
}

function withoutWord(at: number): Simplify {
  return (message) => {
    if (isPacket(message)) return message
    return { ...message, line: wordsOf(message).toSpliced(at, 1).join(' ') }
  }
}
