/** Parsers for the flags that several benchmarks have. */
import { InvalidArgumentError } from 'commander'

/** @returns a parser for a list of these names, separated by commas. */
export function parseSomeOf<Name extends string>(
  names: readonly Name[],
): (list: string) => readonly Name[] {
  return (list) =>
    list.split(',').map((word) => {
      const name = names.find((known) => known === word)
      if (name) return name
      throw new InvalidArgumentError(`Expected some of ${names.join()}.`)
    })
}

export function parseTime(text: string): number {
  if (/^\d+(\.\d+)?$/.test(text)) return Number(text)
  throw new InvalidArgumentError('Expected a number such as 0.2.')
}

export function parseTimes(list: string): number[] {
  return list.split(',').map(parseTime)
}
