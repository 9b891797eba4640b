/** Debian 13 with Apache, the three applications, memcached and the .deb. */
import { join } from 'node:path'
import { buildPackages } from '../package/build.ts'
import { Container } from '../package/container.ts'
import { execute, type System } from '../package/debian.ts'
import { installFront } from '../package/front.ts'
import { PASSWORD } from './applications.ts'

const PACKAGES = [
  'apache2',
  'libapache2-mod-php',
  'php-sqlite3',
  'mediawiki',
  'php-memcached',
  'openssl',
  'libapache2-mod-fcgid',
  'libfcgi-perl',
  'liblemonldap-ng-portal-perl',
  'libapache-session-memcached-perl',
  // The portal only recommends these.
  'libemail-sender-perl',
  'libmime-tools-perl',
  'libstring-random-perl',
]

/** Debian 13 has no package of SimpleSAMLphp, so it comes from Debian 12. */
const INSTALL_SIMPLESAMLPHP = `cd /etc/apt
  sed s/trixie/bookworm/ sources.list > sources.list.d/bookworm.list
  apt-get update
  apt-get install --yes --no-install-recommends simplesamlphp`

const SYSTEM: System = {
  name: 'applications',
  suite: 'trixie',
  packages: PACKAGES,
  script: INSTALL_SIMPLESAMLPHP,
}

export async function buildImage(directory: string): Promise<Container> {
  const image = new Container(directory)
  const { deb } = await buildPackages()
  await image.build([deb, join(import.meta.dirname, 'configure.sh')], SYSTEM)
  await execute('chroot', [image.root, 'bash', '/root/configure.sh', PASSWORD])
  await installFront(image)
  return image
}
