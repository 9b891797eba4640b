/** Arranges the flags in `--help` under headings, the most used first. */
import { type Command, Help, type Option } from 'commander'

/** Long flags by heading, both in the order of the help. A flag goes under its first heading. */
type Groups = Readonly<Record<string, string>>

/** Stands for the flags that no group names. */
const REST = '*'
/** A short list is easier to read without headings. */
const UNGROUPED_FLAGS_MAX = 8

const CONNECTION: Groups = {
  'Connection options:': '--server --lb --lbip --lbport',
  'Login and TLS options:': '--auth-file --tls --tls-ca --tls-cert --tls-key',
}

/** For commands that connect to a running store. */
const DEFAULT_GROUPS: Groups = {
  'Options:': `${REST} --force --json --timeout --sysexits --help`,
  ...CONNECTION,
}

/** For commands that accept clients. */
function serving(common: string): Groups {
  return {
    'Common options:': common,
    'Eviction options:': '--except --evict --disable-evictions --no-cache-mode',
    'Storage options:': '--max-item-size --disk-reserve --segment-bytes --scrub-interval',
    'Client options:': `--cip --advertise-cip --unix-socket --unix-mask --socket --socket-mode
      --conn-limit --max-connections --listen-backlog --client-memory --idle-timeout
      --request-timeout --discover`,
    'HTTP options:': '--hip --hport --lbhport --http-host',
    'Cluster options:': `--cluster --join --lbip --lbport --lbcport --lbsport --sip --sport
      --advertise-sip --zone --shards --replicas --copies --single-copy --max-voters --evict-after
      --close-when-isolated`,
    'Security options:': `--auth-file --allow-anonymous --tls-cert --tls-key --tls-ca --tls-optional
      --upstream-tls --upstream-tls-ca --upstream-tls-cert --upstream-tls-key --cluster-key
      --accept-plain --enable-shutdown`,
    'Other options:': `${REST} --sysexits --help`,
  }
}

const GROUPS_BY_COMMAND: Readonly<Record<string, Groups>> = {
  serve: serving(
    '--port --listen --memory-limit --keep --cache-mode --volatile-cache --when-full --data --config',
  ),
  up: serving('--servers --shards --data --cip --cport --proxy --memory-limit'),
  addlb: serving('--cip --cport --sip --sport --data --proxy'),
  addsrv: serving('--lb --cip --cport --sip --sport --data --memory-limit'),
  proxy: serving('--lb --server --cip --cport'),
  restore: {
    'Options for a new data directory:':
      '--data --cip --cport --sip --sport --advertise-cip --advertise-sip',
    'Options for a running store:': '--live --key --prefix --overwrite --dry-run',
    ...CONNECTION,
    'Other options:': REST,
  },
}

export class GroupedHelp extends Help {
  override visibleOptions(command: Command): Option[] {
    const options = super.visibleOptions(command)
    if (options.filter(({ long }) => long !== '--help').length <= UNGROUPED_FLAGS_MAX)
      return options
    const groups = GROUPS_BY_COMMAND[command.name()] ?? DEFAULT_GROUPS
    const places = Object.entries(groups).flatMap(([heading, flags]) =>
      flags.split(/\s+/).map((flag) => ({ heading, flag })),
    )
    const placeOf = ({ long }: Option) =>
      places.find(({ flag }) => flag === long) ?? places.find(({ flag }) => flag === REST)
    return places.flatMap((place) =>
      options
        .filter((each) => placeOf(each) === place)
        // Copies, because commands can share the option --help.
        .map((each) => (Object.create(each) as Option).helpGroup(place.heading)),
    )
  }

  /** Commander would order the groups by the definition of their flags. */
  override groupItems<T extends Command | Option>(
    _defined: T[],
    visible: T[],
    headingOf: (item: T) => string,
  ): Map<string, T[]> {
    return super.groupItems(visible, visible, headingOf)
  }
}
