/** The values for the npm packages that serialize every type. */
export const values = {
  string: 'a value with \r\n in it',
  unicode: 'Grüße, 世界 🌍',
  number: 42.5,
  object: { nested: [1, 'two', null] },
  binary: Buffer.from(Array.from({ length: 256 }, (_, at) => at)),
  empty: '',
  large: 'x'.repeat(900_000),
}
