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
import { linesOf } from './text-file.ts'

/** Quoted text, an escaped character, or any other character. */
const TOKEN = /"([^"]*)"|'([^']*)'|\\(.)|(.)/gsu

const HASHES_MAX = 100

/** @returns the options that the file sets. @throws Error that names the first invalid line. */
export function parseConfigFile(bytes: Buffer, path: string): Partial<ServeFlags> {
  const command = createServeParser()
  for (const [at, line] of linesOf(withoutInvalidUtf8(bytes), path).entries()) {
    try {
      parseLine(command, wordsOf(line, hashesToKeep(line)))
    } catch (error) {
      const why = (error as Error).message.replace(/^error: /, '')
      throw new Error(`${path}: line ${at + 1}: ${why}`)
    }
  }
  const { daemon: _, ...options } = givenOptions(command)
  return options
}

/** The greatest number of `#` within words with which the line is valid. */
function hashesToKeep(line: string): number {
  for (let count = Math.min(line.match(/(?<=\S)#/g)?.length ?? 0, HASHES_MAX); count > 0; count--) {
    try {
      parseLine(createServeParser(), wordsOf(line, count))
      return count
    } catch {
      // the last of them may begin a comment
    }
  }
  return 0
}

/** Old files have comments in Latin-1. Invalid bytes become U+FFFD, which no value may contain. */
function withoutInvalidUtf8(bytes: Buffer): Buffer {
  const isUtf16 = bytes.includes(0)
  return isUtf16 ? bytes : Buffer.from(bytes.toString())
}

function parseLine(command: Command, [first, ...rest]: readonly string[]): void {
  if (first === undefined) return
  if (`${first}${rest}`.includes('\ufffd')) throw new Error('not UTF-8: save the file as UTF-8')
  const words = first === 'logfile' ? [`--logfile=${rest.join(' ')}`] : [first, ...rest]
  if (first === 'logfile' && rest.length === 0) throw new Error('logfile needs a path')
  const { operands, unknown } = command.parseOptions(words)
  if (operands.length > 0) {
    throw new Error(
      `'${operands[0]}' is not an option: an option is like -m 64, and a comment begins with #`,
    )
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
