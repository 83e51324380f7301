/**
 * Loads LevelDB's addon when it is first needed. Its package has binaries for only the common platforms, and
 * simulations and checks of histories must work on the others too.
 */
import { createRequire } from 'node:module'
import type { Level } from 'level'
import { messageOf } from '../assert.ts'

/** The command that builds the addon from source. It needs Python, make and a C++ compiler. */
export const levelBuildCommand = 'npm rebuild classic-level --ignore-scripts=false'

export class LevelUnavailable extends Error {
  constructor(cause: unknown) {
    const [reason] = messageOf(cause).split('\n')
    super(`LevelDB's native addon, the package classic-level, cannot be loaded: ${reason}`, { cause })
  }
}

/** @throws LevelUnavailable */
export function loadLevel(): typeof Level {
  try {
    return createRequire(import.meta.url)('level').Level
  } catch (cause) {
    throw new LevelUnavailable(cause)
  }
}
