/** Environment files, and the value that systemd gives to the variable A. */
export const ENVIRONMENT_FILES: readonly (readonly [text: string, value: string | undefined])[] = [
  ['A=1\nA=2', '2'],
  [' A = a b \r\n', 'a b'],
  ['B=1\rA=2\r', '2'],
  ['A=a,\\\n  b\n', 'a,  b'],
  ['A="a\nb\\\nc"\n', 'a\nbc'],
  ['A="a" \'b\' c"d"\n', 'abc"d"'],
  ['A="\\$\\"\\n"\n', '$"\\n'],
  ["A='\\n'\n", '\\n'],
  ['A=a\\b\\  \n', 'ab '],
  ['A=1 # on\n', '1 # on'],
  ['A=1\nA=\n', ''],
  ['A=1\\', '1'],
  ['B="\nA=1\n"\n', undefined],
  ['B=\\\nA=1\n', undefined],
  ['#A=1\n ;A=2\nA\nexport A=3\n', undefined],
  ['\ufeffA=1\n', undefined],
]
