#!/usr/bin/env node
/** The `raftcached` command. */
import { launch } from './lib/launch.ts'

launch(() => import('./raftcached/main.ts').then(({ main }) => main('raftcached')))
