/** Tests whether LevelDB's addon loads. Its package has binaries for only the common platforms. */
import { createRequire } from 'node:module'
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
export function requireLevel(): void {
  try {
    createRequire(import.meta.url)('level')
  } catch (cause) {
    throw new LevelUnavailable(cause)
  }
}
