#!/usr/bin/env node
/** The `client` command. */
import { launch } from './lib/launch.ts'

launch(() => import('./client/main.ts'))
