/**
 * The settings with which well-known software outlasts a crash and a failover. Pure.
 * `npm run docs -- reference` writes these lines into docs/guides/connect-a-client.md.
 * Each setting must make a difference in test/compat/clients/settings.test.ts. No timeout for
 * connecting does, because the kernel accepts connections during a pause.
 */

export interface ClientSettings {
  /** As in known-keys.ts. */
  readonly software: string
  /** Where the lines belong. */
  readonly place: string
  readonly lines: readonly string[]
}

const PHP_OPTIONS = '[\\Memcached::OPT_POLL_TIMEOUT => 6000]'
/** With a `retry_timeout` of 0, libmemcached skips a failed server until the next whole second. */
const PYLIBMC_BEHAVIORS = '{"_poll_timeout": 6000, "retry_timeout": -1}'
const NODE_OPTIONS = ['idle: 6_000,', 'retry: 1,', 'failures: 1_000_000,']

/** The seconds for which other software waits for a reply. */
const FIXED_TIMEOUTS = { PHP: 5, CodeIgniter: 5, 'LemonLDAP::NG': 1 }

const PLANNED_RESTARTS =
  'From Debian 13 and Ubuntu 24.04 on, systemctl restart and package upgrades need no client setting.'

export const CLIENT_SETTINGS: readonly ClientSettings[] = [
  {
    software: 'Django',
    place: 'the OPTIONS of PyMemcacheCache in settings.py, and raise any timeout there to 6',
    lines: ['"retry_timeout": 0,', '"retry_attempts": 1_000_000,'],
  },
  {
    software: 'Rails',
    place: 'the options of :mem_cache_store',
    lines: ['socket_timeout: 6, down_retry_delay: 0'],
  },
  {
    software: 'Flask-Session',
    place: 'the arguments of pylibmc.Client',
    lines: [`behaviors = ${PYLIBMC_BEHAVIORS}`],
  },
  {
    software: 'Celery',
    place: 'celeryconfig.py, with pylibmc',
    lines: [`cache_backend_options = {"behaviors": ${PYLIBMC_BEHAVIORS}}`],
  },
  {
    software: 'Laravel',
    place: 'each memcached store of config/cache.php',
    lines: [`'options' => ${PHP_OPTIONS},`],
  },
  {
    software: 'Symfony',
    place: 'the DSN of framework.session, with your own address',
    lines: ["handler_id: 'memcached://127.0.0.1:11211?poll_timeout=6000'"],
  },
  {
    software: 'MediaWiki',
    place: 'LocalSettings.php',
    lines: ['$wgMemCachedTimeout = 6000000;'],
  },
  {
    software: 'SimpleSAMLphp',
    place: "config.php, at its end, if it uses PHP's extension memcached",
    lines: [
      "foreach (array_keys($config['memcache_store.servers']) as $group) {",
      `    $config['memcache_store.servers'][$group]['options'] = ${PHP_OPTIONS};`,
      '}',
    ],
  },
  {
    software: 'Roundcube',
    place: 'config.inc.php',
    lines: ["$config['memcache_timeout'] = 6;", "$config['memcache_pconnect'] = false;"],
  },
  { software: 'express-session', place: 'the options of connect-memcached', lines: NODE_OPTIONS },
  { software: 'rate-limiter-flexible', place: 'the options of its client', lines: NODE_OPTIONS },
]

/** What the takeover and a join print; nothing if none of this software is known here. */
export function describeClientSettings(recognized: Iterable<string>): string[] {
  const names = new Set(recognized)
  const advice = CLIENT_SETTINGS.filter(({ software }) => names.has(software)).flatMap(
    ({ software, place, lines }) => [
      `${software} needs these client settings to wait out this switch, a crash or a failover. Set them in ${place}:`,
      ...lines.map((line) => `    ${line}`),
    ],
  )
  for (const [software, seconds] of Object.entries(FIXED_TIMEOUTS)) {
    if (!names.has(software)) continue
    advice.push(
      `${software} has no timeout to set. It waits ${seconds} s, so a longer pause fails the pages that are running.`,
    )
  }
  return advice.length === 0 ? [] : [...advice, PLANNED_RESTARTS]
}
