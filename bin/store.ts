#!/usr/bin/env node
/** The `store` command. */
import { launch } from './lib/launch.ts'

launch(() => import('./store/main.ts'))
