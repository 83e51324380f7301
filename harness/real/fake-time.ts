/** Shifts the wall clock of a whole process with libfaketime, which affects Node, OpenSSL and LevelDB. */
import type { Files } from '../../lib/platform/files.ts'

/** The path of libfaketime, if it is installed. */
export function findFakeTime(files: Files): string | undefined {
  const directories = [
    '/usr/lib/x86_64-linux-gnu',
    '/usr/lib/aarch64-linux-gnu',
    '/usr/lib64',
    '/usr/lib',
    '/usr/local/lib',
  ]
  return directories
    .map((directory) => `${directory}/faketime/libfaketimeMT.so.1`)
    .find((path) => files.exists(path))
}

/** The clock of one member, across restarts. */
export class FakeTime {
  /** Prefix for a command that is to use this clock. */
  readonly commandPrefix: readonly string[]
  readonly #files: Files
  readonly #offsetFile: string
  #offsetMs = 0

  constructor(
    files: Files,
    { library, offsetFile }: { readonly library: string; readonly offsetFile: string },
  ) {
    this.#files = files
    this.#offsetFile = offsetFile
    // With a faked monotonic clock, a jump backwards would stop Node's timers.
    this.commandPrefix = [
      'env',
      `LD_PRELOAD=${library}`,
      `FAKETIME_TIMESTAMP_FILE=${offsetFile}`,
      'FAKETIME_NO_CACHE=1',
      'FAKETIME_DONT_FAKE_MONOTONIC=1',
    ]
  }

  /** Adds a shift to those that are already in effect. */
  shift(byMs: number): void {
    this.#offsetMs += byMs
    this.#files.write(this.#offsetFile, `${this.#offsetMs < 0 ? '' : '+'}${this.#offsetMs / 1000}\n`)
  }

  /** Removes the shared memory that the library leaves behind when its process is killed. */
  cleanUpAfter(pid: number): void {
    for (const name of ['faketime_shm', 'sem.faketime_sem']) this.#files.remove(`/dev/shm/${name}_${pid}`)
  }
}
