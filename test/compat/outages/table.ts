/** Reads the table of docs/concepts/outages.md, and puts observations into its words. */
import { readPage } from '../../support/docs/pages.ts'
import { type Audience, SYMPTOMS } from './audience.ts'

export const EMPTY_CELL = '–'
/** A page that takes longer has waited. PHP alone tries to lock a session for 0.9 s. */
const PROMPT_MS = 1_500

const WAIT = /The first pages wait up to (\d+) s(?:, later pages (\d+) s)?\./
const STATUS = /Status: `([^`]+)`\./
const SOMETIMES = /Sometimes, ([^.]+\.)/g
const NOTHING = /^Nothing\./

export interface Cell {
  readonly waitMsMax: number
  readonly laterWaitMsMax: number
  /** The code of a problem that `raftcached status` must report, or a part of its error. */
  readonly problem: string | undefined
  /** Sentences about effects that depend on a race, such as who wins an election. */
  readonly possibleEffects: readonly string[]
  /** All other text of the cell, which must equal the description of what the users saw. */
  readonly effects: string
}

/** The first table of the page. Each row begins with its situation. */
export function readTable(): { head: string[]; rows: string[][] } {
  const [table = ''] = /(^\|.*\n)+/m.exec(readPage('docs/concepts/outages.md')) ?? []
  const cellsOf = (line: string) =>
    line
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim())
  const [head = [], , ...rows] = table.trim().split('\n').map(cellsOf)
  return { head, rows }
}

function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1)
}

export function parseCell(text: string): Cell {
  const [, seconds, laterSeconds] = WAIT.exec(text) ?? []
  return {
    waitMsMax: seconds ? 1000 * Number(seconds) : PROMPT_MS,
    laterWaitMsMax: laterSeconds ? 1000 * Number(laterSeconds) : PROMPT_MS,
    problem: STATUS.exec(text)?.[1],
    possibleEffects: [...text.matchAll(SOMETIMES)].map(([, effect = '']) => capitalized(effect)),
    effects: text
      .replace(SOMETIMES, '')
      .replace(NOTHING, '')
      .replace(WAIT, '')
      .replace(STATUS, '')
      .trim(),
  }
}

/** One sentence for each symptom, which names the frameworks unless all have it. */
export function describeSymptoms(audiences: readonly Audience[]): string[] {
  return SYMPTOMS.flatMap((symptom) => {
    const affected = audiences.filter(({ symptoms }) => symptoms.has(symptom))
    if (affected.length === 0) return []
    const names = affected.map(({ framework }) => framework).join(', ')
    const phrase = capitalized(symptom)
    return [affected.length === audiences.length ? `${phrase}.` : `${phrase} (${names}).`]
  })
}
