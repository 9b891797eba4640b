/** The deployment guide's global installation from Git, with the real prepare.mjs in a tiny package. */
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { testDirectory } from '../../support/directories.ts'
import { commandsOf } from '../../support/docs/pages.ts'
import { ROOT } from '../../support/root.ts'

const MANIFEST = {
  name: 'raftcached',
  version: '1.0.0',
  bin: { store: 'built.sh' },
  files: ['built.sh'],
  scripts: { prepare: 'node prepare.mjs', build: 'cp node_modules/compiler/output built.sh' },
  dependencies: {},
  devDependencies: { compiler: 'file:compiler' },
}

test("the guide's command builds and installs a Git repository globally", {
  timeout: 120_000,
}, async () => {
  const directory = testDirectory()
  const repository = join(directory, 'repository')
  mkdirSync(join(repository, 'compiler'), { recursive: true })
  cpSync(join(ROOT, 'prepare.mjs'), join(repository, 'prepare.mjs'))
  writeFileSync(join(repository, 'package.json'), JSON.stringify(MANIFEST))
  writeFileSync(
    join(repository, 'compiler', 'package.json'),
    '{"name":"compiler","version":"1.0.0"}',
  )
  writeFileSync(join(repository, 'compiler', 'output'), '#!/bin/sh\necho built\n')
  const lines = commandsOf('sh manual', 'docs/deployments/without-the-package.md')
  const install = lines
    .find((line) => line.includes('git+'))
    ?.replace(/git\+\S+/, `git+file://${repository}`)
  const script = `
    cd repository
    npm install --package-lock-only --ignore-scripts
    git init && git add . && git -c user.name=test -c user.email=test@example.invalid commit -m test
    cd ..
    ${install} --prefix prefix
    prefix/bin/store`
  const env = {
    ...process.env,
    npm_config_offline: 'true',
    npm_config_cache: join(directory, 'cache'),
  }
  const { stdout } = await promisify(execFile)('sh', ['-ec', script], { cwd: directory, env })
  expect(stdout).toMatch(/\nbuilt\n$/)
})
