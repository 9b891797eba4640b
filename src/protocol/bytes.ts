/** Byte values and buffers that the parsers and encoders share. */

export const LF = 10
export const CR = 13
export const SPACE = 32
export const PLUS = 43
export const DASH = 45
export const ZERO = 48
export const NINE = 57
export const LOWER_A = 97
export const LOWER_E = 101
export const LOWER_G = 103
export const LOWER_M = 109
export const LOWER_O = 111
export const LOWER_S = 115
export const LOWER_T = 116
export const BRACE = 123
/** The first byte of a request in the binary protocol. */
export const BINARY_MAGIC = 0x80

export const NO_BYTES: Buffer = Buffer.alloc(0)
export const LINE_END: Buffer = Buffer.from('\r\n')

export const MIB = 2 ** 20
