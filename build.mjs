// @ts-check
/** Completes `dist` after the compiler has run: the web page's static files, and the commands. */
import { chmodSync, cpSync } from 'node:fs'
import { build } from 'rolldown'

const COMMANDS = ['raftcached', 'store', 'client'].map((name) => `dist/bin/${name}.js`)

cpSync('src/page/static', 'dist/page', { recursive: true })

// A bundled command starts in half the time. Its chunks go into bin/lib, because modules of that
// directory locate other files relative to their own path.
await build({
  input: COMMANDS,
  platform: 'node',
  external: (name, importer) => importer !== undefined && /^[^./]/.test(name),
  output: { dir: 'dist/bin', chunkFileNames: 'lib/bundle-[name].js' },
})

for (const path of COMMANDS) chmodSync(path, 0o755)
