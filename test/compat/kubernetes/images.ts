/**
 * Builds the images of the test cluster as a Docker archive, without a registry or Docker. Ours is the last
 * stage of the Dockerfile, on Debian 12 with the Node.js that runs the test.
 */
import { createHash } from 'node:crypto'
import { createReadStream, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { ROOT } from '../../support/root.ts'
import { execute } from '../package/debian.ts'
import { buildRelease } from '../release/build.ts'

export const IMAGE = 'raftcached:test'
/** The release from which a cluster is upgraded while it runs. */
export const RELEASE = '40a1296'
export const RELEASED_IMAGE = `raftcached:${RELEASE}`

const BUILD_LAYERS = `
  mmdebstrap --quiet --variant=essential --mode=root --include=memcached,libstdc++6,libatomic1 \
    --dpkgopt='path-exclude=/usr/share/locale/*' bookworm base.tar
  tar -cf pause.tar -C /usr/bin catatonit
  package=product/usr/local/lib/node_modules/raftcached
  mkdir -p $package product/usr/local/bin
  tar -cC "$ROOT" package.json dist $MODULES | tar -xC $package
  for name in raftcached store client; do
    chmod +x $package/dist/bin/$name.js
    ln -s ../lib/node_modules/raftcached/dist/bin/$name.js product/usr/local/bin/$name
  done
  cp "$NODE" "$ROOT"/examples/deploy/image/* product/usr/local/bin
  ldd "$NODE" | awk '$3 ~ /bin\\/\\.\\.\\/lib\\// { print $3 }' | xargs -r cp -Lt product/usr/local/lib
  install --directory --owner=1000 --group=1000 --mode=700 product/data product/cluster
  tar -cf product.tar -C product .
  rm -r $package/dist
  cp -r "$RELEASED"/{package.json,dist} $package
  cp -r "$ROOT"/dist/page $package/dist
  chmod +x $package/dist/bin/*.js
  git -C "$ROOT" archive ${RELEASE}:examples/deploy/image | tar -xC product/usr/local/bin
  tar -cf released.tar -C product .`

const CONFIG = {
  Entrypoint: ['entrypoint'],
  User: '1000:1000',
  WorkingDir: '/data',
  Volumes: { '/data': {} },
  Env: [
    'PATH=/usr/local/bin:/usr/sbin:/usr/bin',
    'RAFTCACHED_HEALTH_FILE=/dev/shm/raftcached-health',
    // conda-forge's Node.js would look for this file under its own prefix.
    'OPENSSL_CONF=/dev/null',
  ],
}

const IMAGES = [
  { tag: 'pause:test', layers: ['pause'], config: { Entrypoint: ['/catatonit', '-P'] } },
  { tag: IMAGE, layers: ['base', 'product'], config: CONFIG },
  { tag: RELEASED_IMAGE, layers: ['base', 'released'], config: CONFIG },
]

/** Leaves the archive's files in the directory. */
export async function buildImages(directory: string): Promise<void> {
  const env = {
    ...process.env,
    ROOT,
    NODE: process.execPath,
    MODULES: runtimeModules().join(' '),
    RELEASED: await buildRelease(RELEASE),
  }
  await execute('bash', ['-ec', BUILD_LAYERS], { cwd: directory, env })
  const manifest = []
  for (const { tag, layers, config } of IMAGES) {
    const Layers = layers.map((name) => `${name}.tar`)
    const digests = await Promise.all(Layers.map((name) => digestOf(join(directory, name))))
    const rootfs = { type: 'layers', diff_ids: digests }
    const architecture = process.arch === 'x64' ? 'amd64' : process.arch
    const Config = `${layers.at(-1)}.json`
    const image = { architecture, os: 'linux', config, rootfs }
    writeFileSync(join(directory, Config), JSON.stringify(image))
    manifest.push({ Config, RepoTags: [tag], Layers })
  }
  writeFileSync(join(directory, 'manifest.json'), JSON.stringify(manifest))
}

function runtimeModules(): string[] {
  const { packages } = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'))
  return Object.entries<{ inBundle?: boolean }>(packages)
    .filter(([path, { inBundle }]) => inBundle && existsSync(join(ROOT, path)))
    .map(([path]) => path)
}

async function digestOf(path: string): Promise<string> {
  const hash = createHash('sha256')
  await pipeline(createReadStream(path), hash)
  return `sha256:${hash.digest('hex')}`
}
