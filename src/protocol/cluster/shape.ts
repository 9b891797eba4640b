/** Validates the fields and value types of untrusted JSON. */

export type Check = (value: unknown) => boolean

export type Shape = Readonly<Record<string, Check>>

export const isCount: Check = (value) => Number.isSafeInteger(value) && (value as number) >= 0
export const isBoolean: Check = (value) => typeof value === 'boolean'
/** IDs and host names: 1 to 255 printable ASCII characters, except spaces and JSON escapes. */
export const isName: Check = (value) =>
  typeof value === 'string' && /^[!#-[\]-~]{1,255}$/.test(value)
export const isNameOrNull: Check = (value) => value === null || isName(value)
export const isPort: Check = (value) =>
  isCount(value) && (value as number) >= 1 && (value as number) <= 65_535

export function countWithin(min: number, max: number): Check {
  return (value) => isCount(value) && (value as number) >= min && (value as number) <= max
}

export function oneOf(...values: readonly string[]): Check {
  return (value) => typeof value === 'string' && values.includes(value)
}

export function optional(check: Check): Check {
  return (value) => value === undefined || check(value)
}

export function shaped(shape: Shape): Check {
  return (value) => hasShape(value, shape)
}

export function listOf(check: Check, lengthMax: number, lengthMin = 0): Check {
  return (value) =>
    Array.isArray(value) &&
    value.length >= lengthMin &&
    value.length <= lengthMax &&
    value.every(check)
}

export function hasShape(value: unknown, shape: Shape): boolean {
  if (typeof value !== 'object' || value === null) return false
  const fields = value as Record<string, unknown>
  for (const name in shape) if (!shape[name]?.(fields[name])) return false
  return true
}

/** @returns null unless the text is a JSON object or array. */
export function parseObject(text: string): Record<string, unknown> | null {
  try {
    const value: unknown = JSON.parse(text)
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : null
  } catch {
    return null
  }
}
