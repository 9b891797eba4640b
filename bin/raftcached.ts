#!/usr/bin/env node
/** The `raftcached` command, which combines `store` and `client`. */
import { launch } from './lib/launch.ts'

launch(() => import('./raftcached/main.ts'))
