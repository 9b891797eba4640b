/** What a row of the table of options holds, and how the type of a command's flags follows from the rows. */

/** The commands that run until they are stopped. */
export const SERVICE_COMMANDS = ['serve', 'addsrv', 'node', 'up', 'addlb', 'proxy'] as const
export type ServiceCommand = (typeof SERVICE_COMMANDS)[number]
/** `client` stands for every command that connects to a running store. */
export type OptionCommand = ServiceCommand | 'backup' | 'restore' | 'client'

/** The headings of `--help`, in order. */
export const HELP_GROUPS = {
  common: 'Common options:',
  eviction: 'Eviction options:',
  storage: 'Storage options:',
  client: 'Client options:',
  http: 'HTTP options:',
  cluster: 'Cluster options:',
  security: 'Security options:',
  other: 'Other options:',
} as const
export type HelpGroup = keyof typeof HELP_GROUPS

/** An option, as one command takes it. */
export interface OptionSpec {
  /** The names and the placeholder, in commander's syntax. An option without a placeholder is a switch. */
  readonly flags: string
  /** null hides the option. */
  readonly help: string | null
  readonly group: HelpGroup
  /** Decides the type. Without a parser or choices, the value is text. */
  readonly parse?: (text: string, before: never) => unknown
  readonly choices?: readonly string[]
  readonly default?: unknown
  /** The default as an operator would type it, if that differs. */
  readonly defaultText?: string
  /** By default, `--auth-file` has RAFTCACHED_AUTH_FILE. null means no variable. */
  readonly variable?: string | null
  /** Gives a switch a `--no-` form with this help. Off then differs from absent. */
  readonly negationHelp?: string
  readonly isRequired?: boolean
  /** Whether memcached.conf must not have the option. */
  readonly isRefusedInFile?: boolean
}

export interface OptionRow extends OptionSpec {
  readonly commands: readonly OptionCommand[]
  /** The commands whose help lists the option first. */
  readonly commonIn?: readonly ServiceCommand[]
  /** What differs in a command, such as memcached's alias in `serve`. */
  readonly variants?: { readonly [command in OptionCommand]?: Partial<OptionSpec> }
}

type SpecIn<Row, C extends OptionCommand> = Row extends { variants: Record<C, infer Variant> }
  ? Omit<Row, keyof Variant> & Variant
  : Row

type ValueOf<Spec> = Spec extends { parse: (...args: never[]) => infer Value }
  ? Readonly<Value>
  : Spec extends { choices: readonly (infer Choice)[] }
    ? Choice
    : Spec extends { flags: `${string}<${string}` }
      ? string
      : boolean

type Presence<Row extends OptionRow, C extends OptionCommand> = C extends Row['commands'][number]
  ? SpecIn<Row, C> extends { default: unknown } | { isRequired: true }
    ? 'always'
    : 'optional'
  : 'never'

type ValuesIn<Rows extends Record<string, OptionRow>, C extends OptionCommand, P> = {
  readonly [N in keyof Rows as Presence<Rows[N], C> extends P ? N : never]: ValueOf<
    SpecIn<Rows[N], C>
  >
}

/** The parsed options of a command, by the names of their rows. */
export type FlagsIn<Rows extends Record<string, OptionRow>, C extends OptionCommand> = ValuesIn<
  Rows,
  C,
  'always'
> &
  Partial<ValuesIn<Rows, C, 'optional'>>
