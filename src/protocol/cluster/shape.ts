/**
 * Validates untrusted JSON. A message is declared once, as a shape, and its type is inferred with
 * `Shaped`. Fields that a shape does not name pass through, because later versions add fields.
 */

export type Check<T = unknown> = (value: unknown) => value is T

/** The type of the values that pass a check. */
export type Checked<C> = C extends Check<infer T> ? T : never

export type Shape = Readonly<Record<string, Check>>

type Flat<T> = { [K in keyof T]: T[K] }

/** The type of the objects that have a shape. A field is optional if its check allows that. */
export type Shaped<S extends Shape> = Flat<
  { readonly [K in keyof S as undefined extends Checked<S[K]> ? never : K]: Checked<S[K]> } & {
    readonly [K in keyof S as undefined extends Checked<S[K]> ? K : never]?: Checked<S[K]>
  }
>

/** Shapes by message type. */
export type Shapes = Readonly<Record<string, Shape>>

/** The messages of these types: each has its shape, and its type in the field `type`. */
export type MessageOf<S extends Shapes, Type extends keyof S = keyof S> = {
  [K in Type]: { readonly type: K } & Shaped<S[K]>
}[Type]

export const isNumber = (value: unknown): value is number => Number.isFinite(value)
export const isInteger = (value: unknown): value is number => Number.isSafeInteger(value)
export const isCount = (value: unknown): value is number => isInteger(value) && value >= 0
export const isBoolean = (value: unknown): value is boolean => typeof value === 'boolean'
export const isText = (value: unknown): value is string => typeof value === 'string'
/** IDs and host names: 1 to 255 printable ASCII characters, except spaces and JSON escapes. */
export const isName = (value: unknown): value is string =>
  isText(value) && /^[!#-[\]-~]{1,255}$/.test(value)
export const isPort = countWithin(1, 65_535)

export function countWithin(min: number, max: number): Check<number> {
  return (value): value is number => isCount(value) && value >= min && value <= max
}

export function oneOf<const T extends string | number | boolean>(...values: T[]): Check<T> {
  return (value): value is T => values.includes(value as T)
}

/** A name of type `T`, or one that a later version has added. Readers must expect the latter. */
export function extensible<T extends string>(): Check<T> {
  return (value): value is T => isName(value)
}

export function either<A, B>(first: Check<A>, second: Check<B>): Check<A | B> {
  return (value): value is A | B => first(value) || second(value)
}

export function optional<T>(check: Check<T>): Check<T | undefined> {
  return (value): value is T | undefined => value === undefined || check(value)
}

export function orNull<T>(check: Check<T>): Check<T | null> {
  return (value): value is T | null => value === null || check(value)
}

export function shaped<S extends Shape>(shape: S): Check<Shaped<S>> {
  return (value): value is Shaped<S> => hasShape(value, shape)
}

export function listOf<T>(check: Check<T>, lengthMax: number, lengthMin = 0): Check<readonly T[]> {
  return (value): value is readonly T[] =>
    Array.isArray(value) &&
    value.length >= lengthMin &&
    value.length <= lengthMax &&
    value.every(check)
}

export function recordOf<T>(check: Check<T>): Check<Readonly<Record<string, T>>> {
  return (value): value is Record<string, T> => isObject(value) && Object.values(value).every(check)
}

/** A shape whose fields all have the same check. */
export function fieldsOf<K extends string, T>(
  names: readonly K[],
  check: Check<T>,
): Record<K, Check<T>> {
  return Object.fromEntries(names.map((name) => [name, check])) as Record<K, Check<T>>
}

export function hasShape<S extends Shape>(value: unknown, shape: S): value is Shaped<S> {
  if (!isObject(value)) return false
  for (const name in shape) if (!shape[name]?.(value[name])) return false
  return true
}

export function isMessageOf<S extends Shapes>(value: unknown, shapes: S): value is MessageOf<S> {
  if (!isObject(value) || !isText(value.type) || !Object.hasOwn(shapes, value.type)) return false
  return hasShape(value, shapes[value.type] as Shape)
}

/** @returns null unless the text is a JSON object or array. */
export function parseObject(text: string): Record<string, unknown> | null {
  try {
    const value: unknown = JSON.parse(text)
    return isObject(value) ? value : null
  } catch {
    return null
  }
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null
}
