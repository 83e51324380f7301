/**
 * `operations.json`: the unfinished operations of this machine. Every change is one synced rename. The file
 * is read each time, because two supervisors use it during an upgrade; `lockOperations` orders their writes.
 */
import { messageOf } from '../../../lib/platform/assert.ts'
import { FilesError } from '../../../lib/platform/files.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { clusterPaths } from '../../definition/cluster-file.ts'
import { CliError } from '../../../lib/component/cli-error.ts'
import { quoted } from '../../../lib/platform/encoding/shell-words.ts'
import { type Intent, intentSubjectOf } from './intent.ts'

export interface JournalProgress {
  /** Until the commit, the operation can be undone. Afterwards it is continued until it ends. */
  readonly isCommitted: boolean
  /** The names of the finished steps. The step after them may have taken effect too. */
  readonly completed: readonly string[]
}

export interface JournalEntry<I extends Intent = Intent> extends JournalProgress {
  readonly intent: I
}

const format = 1

export class Journal {
  readonly #platform: Pick<Platform, 'files' | 'disk'>
  readonly #dir: string
  readonly #path: string

  constructor(platform: Pick<Platform, 'files' | 'disk'>, dir: string) {
    this.#platform = platform
    this.#dir = dir
    this.#path = clusterPaths(dir).journal
  }

  /** Oldest first. @throws CliError if the file is damaged */
  entries(): readonly JournalEntry[] {
    const { files } = this.#platform
    if (!files.exists(this.#path)) return []
    try {
      const stored: { format: number; entries: readonly JournalEntry[] } = JSON.parse(
        files.readText(this.#path),
      )
      if (stored.format !== format)
        throw new Error(`it has format ${stored.format}, which needs a newer release`)
      return stored.entries
    } catch (cause) {
      // Another supervisor may have finished its operation since the check above.
      if (!files.exists(this.#path)) return []
      throw new CliError({
        code: 'E_DATA',
        message: `cannot read ${this.#path}`,
        found: messageOf(cause),
        fixes: [
          {
            command: `mv ${quoted(this.#path)} ${quoted(`${this.#path}.damaged`)}`,
            why: 'forget the unfinished operations, and repeat their commands',
          },
        ],
        cause,
      })
    }
  }

  /** Adds the entry, or replaces the one with its subject. */
  record(entry: JournalEntry): void {
    const subject = intentSubjectOf(entry.intent)
    this.#write([...this.entries().filter(({ intent }) => intentSubjectOf(intent) !== subject), entry])
  }

  drop(isDropped: (intent: Intent) => boolean): void {
    const entries = this.entries()
    const kept = entries.filter(({ intent }) => !isDropped(intent))
    if (kept.length < entries.length) this.#write(kept)
  }

  #write(entries: readonly JournalEntry[]): void {
    const { files, disk } = this.#platform
    if (entries.length > 0)
      return files.write(this.#path, `${JSON.stringify({ format, entries }, undefined, 2)}\n`, {
        mode: 0o600,
        isDurable: true,
      })
    files.remove(this.#path)
    disk.syncDirectory(this.#dir)
  }
}

export function newEntry<I extends Intent>(intent: I): JournalEntry<I> {
  return { intent, isCommitted: false, completed: [] }
}

/**
 * Takes the lock that keeps two supervisors on this machine from running operations at once. Undefined if the
 * other supervisor holds it.
 */
export function lockOperations(
  { disk }: Pick<Platform, 'disk'>,
  dir: string,
): { release(): void } | undefined {
  const path = `${clusterPaths(dir).run}/operation`
  disk.makeDirectory(path)
  try {
    return disk.lock(path)
  } catch (error) {
    if (error instanceof FilesError && error.code === 'ELOCKED') return undefined
    throw error
  }
}

/** The name under which the journal records that a rebuild has put its new store in place. */
export const installMembersName = 'install the new data'

/** Whether a rebuild has yet to install its new data. Until it has, no member may start on this machine. */
export function holdsMembers({ completed }: JournalProgress): boolean {
  return !completed.includes(installMembersName)
}
