/**
 * Reads Debian's memcached.conf: command-line options, comments and a `logfile` directive.
 *
 * Debian's start scripts pass the options to a shell, so a line may have several, and quotes group
 * words. They ignore `-d`, because the caller decides whether the server runs in the background.
 *
 * A `#` within a word is part of it, as in `--keep app#sess:`, unless a space follows or the line is
 * then invalid, as in `-m 64#megabytes`.
 */

import type { Command } from 'commander'
import { createServeParser, givenOptions } from './parser.ts'
import type { ServeFlags } from './table.ts'
import { isBlankOrComment, linesOf } from './text-file.ts'
import {
  isSkippedByDebian,
  seemsToProtect,
  tolerateValues,
  type WarnOfLine,
  withFullName,
  withoutComputedTuning,
} from './tolerance.ts'

/** Quoted text, an escaped character, or any other character. */
const TOKEN = /"([^"]*)"|'([^']*)'|\\(.)|(.)/gsu

const HASHES_MAX = 100

/**
 * @param warn If given, a line that tolerance.ts forgives is no error.
 * @returns the options that the file sets. @throws Error that names the first invalid line.
 */
export function parseConfigFile(
  bytes: Buffer,
  path: string,
  warn?: WarnOfLine,
): Partial<ServeFlags> {
  // Old files have comments in Latin-1.
  const lines = linesOf(bytes, path, { marksInvalid: true })
  // A file without any option has another format, and none of its settings would apply.
  const isTolerant = warn !== undefined && lines.some((line) => /^\s*-/.test(line))
  let where = ''
  const warnOfLine: WarnOfLine = (warning) => warn?.(`${where}: ${warning}`)
  const command = isTolerant ? tolerateValues(createServeParser(), warnOfLine) : createServeParser()
  for (const [at, line] of lines.entries()) {
    where = `${path}: line ${at + 1}`
    try {
      if (isTolerant) parseTolerantly(command, withoutComputedTuning(line), warnOfLine)
      else parseLine(command, wordsOf(line, hashesToKeep(line)))
    } catch (error) {
      throw new Error(`${where}: ${(error as Error).message.replace(/^error: /, '')}`)
    }
  }
  const { daemon: _, ...options } = givenOptions(command)
  return options
}

function parseTolerantly(command: Command, line: string, warn: WarnOfLine): void {
  if (isSkippedByDebian(line) && !isBlankOrComment(line) && !isValid(line, hashesToKeep(line))) {
    // Such a line either applies, or fails with its reason.
    if (seemsToProtect(line)) parseLine(command, wordsOf(line, 0))
    else
      warn(
        'the line has no effect, because it is not an option such as -m 64: correct or remove the line',
      )
    return
  }
  const words = wordsOf(line, hashesToKeep(line)).map((word) => withFullName(command, word))
  parseLine(command, words, warn)
}

function isValid(line: string, hashCount: number): boolean {
  try {
    parseLine(createServeParser(), wordsOf(line, hashCount))
    return true
  } catch {
    return false
  }
}

/** The greatest number of `#` within words with which the line is valid. */
function hashesToKeep(line: string): number {
  for (let count = Math.min(line.match(/(?<=\S)#/g)?.length ?? 0, HASHES_MAX); count > 0; count--) {
    if (isValid(line, count)) return count
  }
  return 0
}

function parseLine(command: Command, [first, ...rest]: readonly string[], warn?: WarnOfLine): void {
  if (first === undefined) return
  if (`${first}${rest}`.includes('\ufffd')) throw new Error('not UTF-8: save the file as UTF-8')
  const words = first === 'logfile' ? [`--logfile=${rest.join(' ')}`] : [first, ...rest]
  if (first === 'logfile' && rest.length === 0) throw new Error('logfile needs a path')
  const { operands, unknown } = command.parseOptions(words)
  if (operands.length > 0) {
    const why = 'is not an option: an option is like -m 64, and a comment begins with #'
    if (!warn || seemsToProtect(operands.join(' '))) throw new Error(`'${operands[0]}' ${why}`)
    // Every client can read the warning in the status, and the word may be a password.
    warn(`a word ${why}`)
  }
  if (unknown.length > 0)
    throw new Error(`unknown option '${unknown[0]}': see raftcached serve --help`)
}

/** @param hashCount How many `#` within words are part of them. */
function wordsOf(line: string, hashCount: number): string[] {
  let hashesLeft = hashCount
  const words: string[] = []
  let word: string | null = null
  for (const token of line.matchAll(TOKEN)) {
    const [, double, single, escaped, plain] = token
    const isInWord = word !== null && !/^#+\s+\S/.test(line.slice(token.index))
    if (plain === '#' && (!isInWord || hashesLeft-- === 0)) break
    if (plain !== undefined && /["'“”‘’]/.test(plain)) {
      throw new Error(`the quotation mark ${plain} is unmatched or typographic: use "..."`)
    }
    if (plain !== undefined && /[$`]/.test(plain)) {
      throw new Error('variables and commands are not expanded: write the value itself')
    }
    if (plain !== undefined && /\s/.test(plain)) {
      if (word !== null) words.push(word)
      word = null
    } else word = (word ?? '') + (double ?? single ?? escaped ?? plain)
  }
  return word === null ? words : [...words, word]
}
