/**
 * The settings with which well-known software outlasts a crash and a failover. Pure.
 * `npm run docs -- reference` writes these lines into docs/guides/connect-a-client.md.
 */

export interface ClientSettings {
  /** As in known-keys.ts. */
  readonly software: string
  /** Where the lines belong. */
  readonly place: string
  readonly lines: readonly string[]
}

const PHP_OPTIONS =
  '[\\Memcached::OPT_CONNECT_TIMEOUT => 6000, \\Memcached::OPT_POLL_TIMEOUT => 6000]'
const PYLIBMC_BEHAVIORS = '{"connect_timeout": 6000, "_poll_timeout": 6000, "retry_timeout": 0}'
const NODE_OPTIONS = ['timeout: 6_000,', 'retries: 1,', 'retry: 1,', 'failures: 1_000_000,']

const PLANNED_RESTARTS =
  'From Debian 13 on, systemctl restart and package upgrades need no client setting.'

export const CLIENT_SETTINGS: readonly ClientSettings[] = [
  {
    software: 'Django',
    place: 'the OPTIONS of PyMemcacheCache in settings.py',
    lines: [
      '"connect_timeout": 6,',
      '"timeout": 6,',
      '"retry_timeout": 0,',
      '"dead_timeout": 0,',
      '"retry_attempts": 1_000_000,',
    ],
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
    software: 'PHP',
    place: 'php.ini',
    lines: ['memcached.sess_connect_timeout = 6000', 'memcached.sess_persistent = Off'],
  },
  {
    software: 'Laravel',
    place: 'each memcached store of config/cache.php',
    lines: [`'options' => ${PHP_OPTIONS},`],
  },
  {
    software: 'Symfony',
    place: 'the code that creates the client of MemcachedSessionHandler',
    lines: [`$memcached->setOptions(${PHP_OPTIONS});`],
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
  { software: 'express-session', place: 'the options of connect-memcached', lines: NODE_OPTIONS },
  { software: 'rate-limiter-flexible', place: 'the options of its client', lines: NODE_OPTIONS },
]

/** What the takeover and a join print; nothing if none of this software has settings. */
export function describeClientSettings(recognized: Iterable<string>): string[] {
  const names = new Set(recognized)
  const advice = CLIENT_SETTINGS.filter(({ software }) => names.has(software)).flatMap(
    ({ software, place, lines }) => [
      `${software} needs these client timeouts to wait out this switch, a crash or a failover. Set them in ${place}:`,
      ...lines.map((line) => `    ${line}`),
    ],
  )
  return advice.length === 0 ? [] : [...advice, PLANNED_RESTARTS]
}
