#!/usr/bin/env node
/** The `store` command, a short name for `raftcached`. */
import { launch } from './lib/launch.ts'

launch(() => import('./raftcached/main.ts').then(({ main }) => main('store')))
