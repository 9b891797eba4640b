/** Debian 13 with Apache, the three applications, memcached and the .deb. */
import { cpSync, existsSync, mkdirSync, readdirSync } from 'node:fs'
import { basename, join } from 'node:path'
import { BridgedMachine } from '../package/bridged-machine.ts'
import { buildPackages } from '../package/build.ts'
import { Container } from '../package/container.ts'
import { execute } from '../package/debian.ts'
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

export class ApplicationMachine extends BridgedMachine {
  override copyFrom(original: Container): Promise<void> {
    return copySystem(original, this)
  }
}

export async function buildImage(directory: string): Promise<Container> {
  const debian = new Container(process.env.IMAGE ?? directory)
  if (!existsSync(debian.root)) {
    mkdirSync(debian.root, { recursive: true })
    await debian.build([], PACKAGES, 'trixie')
    await execute('chroot', [debian.root, 'sh', '-ec', INSTALL_SIMPLESAMLPHP])
  }

  const image = new Container(join(directory, 'image'))
  await copySystem(debian, image)
  const { deb } = await buildPackages(join(directory, 'packages'), 'none')
  for (const file of [deb, join(import.meta.dirname, 'configure.sh')])
    cpSync(file, join(image.root, 'root', basename(file)))
  await execute('chroot', [image.root, 'bash', '/root/configure.sh', PASSWORD])
  await installFront(image)
  return image
}

/** Most of the system is in /usr, where no file is changed in place, so hard links are enough. */
async function copySystem(from: Container, to: Container): Promise<void> {
  mkdirSync(to.root, { recursive: true })
  for (const name of readdirSync(from.root)) {
    const flags = name === 'usr' ? ['--archive', '--link'] : ['--archive']
    await execute('cp', [...flags, join(from.root, name), to.root])
  }
}
